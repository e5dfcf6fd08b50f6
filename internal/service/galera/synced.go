package galera

import (
	"context"
	"fmt"
	"time"

	"nines/internal/service"
)

// synced is the Check of "start" and "synced": the member is Synced in a Primary that has all members whose
// machines run one. A donor counts: it has all data, and every backup makes a member one for a moment.
func (s *Service) synced(ctx context.Context, env service.Env, _ map[string]string) (bool, string, error) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	st, err := s.server.Status(ctx)
	if err != nil {
		return false, "the server does not answer: " + err.Error(), nil
	}
	if !st.serves() {
		return false, fmt.Sprintf("%s, %s", st["wsrep_local_state_comment"], st["wsrep_cluster_status"]), nil
	}
	want := len(env.Cluster.Controllers())
	if st.size() >= want {
		return true, "", nil
	}
	// A server that does not serve clients yet receives its first state, or still belongs to an attempt to found the
	// cluster that was given up: its own start is the next step, and would wait for this one.
	up := 1
	for _, n := range s.look(ctx, env)[running] {
		if s.members.AnswersSQL(ctx, n.Address()) {
			up++
		}
	}
	if st.size() < up {
		return false, fmt.Sprintf("%d of %d running members are in the cluster", st.size(), up), nil
	}
	return true, "", nil
}

// awaitSynced waits for synced; the context bounds it.
func (s *Service) awaitSynced(ctx context.Context, env service.Env, args map[string]string) error {
	return poll(ctx, func() (bool, string) {
		done, reason, _ := s.synced(ctx, env, args)
		return done, reason
	})
}

// awaitStatus waits until the server's status is as wanted.
func (s *Service) awaitStatus(ctx context.Context, wanted func(status) bool) (status, error) {
	var st status
	err := poll(ctx, func() (bool, string) {
		var err error
		if st, err = s.server.Status(ctx); err != nil {
			return false, err.Error()
		}
		return wanted(st), st["wsrep_local_state_comment"] + ", " + st["wsrep_cluster_status"]
	})
	return st, err
}

// poll asks four times a second until it is done or the context ends; the error then carries the last reason.
func poll(ctx context.Context, ask func() (bool, string)) error {
	tick := time.NewTicker(250 * time.Millisecond)
	defer tick.Stop()
	for {
		done, reason := ask()
		if done {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%s: %w", reason, ctx.Err())
		case <-tick.C:
		}
	}
}
