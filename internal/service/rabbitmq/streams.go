package rabbitmq

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"nines/internal/service"
)

// What OpenStack sends to all daemons of a kind goes through streams. A client reads a stream only from a member that has a replica of it: another one
// refuses it, and it connects anew, for ever. Where all daemons of a cloud do so, brokers and processors are kept busy and every login is late.
// RabbitMQ gives a new stream a replica on each member, but none to a member that comes later, as it does for quorum queues.

// joinStreams has a broker take a replica of each stream that has none there, and answers with those that it could not get.
const joinStreams = `
[{Name, Said} || Q <- rabbit_amqqueue:list_by_type(stream), {resource, VHost, queue, Name} <- [amqqueue:get_name(Q)],
  not lists:member(node(), maps:get(nodes, amqqueue:get_type_state(Q))),
  Said <- [catch rabbit_stream_queue:add_replica(VHost, Name, node())], Said =/= ok].`

// lacks reports whether the queue is a stream that cannot be read from a node.
func (q queue) lacks(node string) bool { return q.Type == "stream" && q.on([]string{node}) == 0 }

// followStreams has this node's broker get a replica of each stream.
func followStreams(ctx context.Context, env service.Env, all []queue) error {
	if !slices.ContainsFunc(all, func(q queue) bool { return q.lacks(env.Node.Name) }) {
		return nil
	}
	said, err := evaluate(ctx, env, joinStreams)
	if err != nil {
		return fmt.Errorf("get a replica of each stream: %w", err)
	}
	if left := strings.TrimSpace(string(said)); left != "[]" {
		return fmt.Errorf("get a replica of each stream: %s", firstLine(said))
	}
	env.Log.Info("this member has a replica of each stream now")
	return nil
}

// followTries is how often a new member asks for its streams. A machine that is being installed is busy, and rabbitmqctl gives up on a broker that is late.
const followTries = 3

// followAtOnce does so right after the first start of a member: clients come as soon as it serves. What still fails is left to the looks at replicas.
func (s *Service) followAtOnce(ctx context.Context, env service.Env) {
	api, err := s.api(env)
	if err != nil {
		return
	}
	followPatiently(ctx, env, api.queues)
}

func followPatiently(ctx context.Context, env service.Env, queues func(context.Context) ([]queue, error)) {
	for range followTries {
		all, err := queues(ctx)
		if err == nil {
			err = followStreams(ctx, env, all)
		}
		if err == nil || ctx.Err() != nil {
			return
		}
		env.Log.Warn("streams of a new member", "err", err)
	}
}

// unborn reports whether the node's broker has no state yet.
func unborn(env service.Env) bool {
	_, err := env.Host.ReadFile(dataDir(env.Node.Name) + "/schema.DAT")
	return errors.Is(err, fs.ErrNotExist)
}
