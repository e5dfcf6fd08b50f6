#!/bin/sh
# Written by nines: changes are drift and will be undone.
#
# Writes what only the node can know of how it runs guests, before a daemon that reads it starts:
#   virtualization nova FILE              virt_type of nova-compute
#   virtualization processors             which processors guests can have, for the agent
#   virtualization libvirt FILE ADDRESS   qemu.conf of libvirtd; ADDRESS is where instances come to that move here
set -eu

# KVM counts if a guest runs on it. Inside other machines /dev/kvm may be there and run none; without the
# processor's help (vmx, svm) it interprets each instruction, and a Linux stops at the first one it does not know. The
# guest is a boot sector that writes 16 to the port of a device, which ends QEMU with status 2 x 16 + 1.
kvm_runs_guests() {
	[ -w /dev/kvm ] || return 1
	[ "$(uname -m)" = x86_64 ] || return 0 # the trial is for this one only
	grep -qwE 'vmx|svm' /proc/cpuinfo || return 1
	sector=$(mktemp)
	printf '\260\020\346\364\364\353\375' >"$sector"
	truncate -s 510 "$sector"
	printf '\125\252' >>"$sector"
	status=0
	timeout 10 qemu-system-x86_64 -accel kvm -m 16 -nodefaults -display none -no-reboot \
		-device isa-debug-exit,iobase=0xf4,iosize=1 -drive "file=$sector,format=raw,if=ide" >/dev/null 2>&1 || status=$?
	rm -f "$sector"
	[ "$status" -eq 33 ]
}

put() {
	umask 022
	cat >"$1.new"
	mv "$1.new" "$1"
}

virt_type() { if kvm_runs_guests; then echo kvm; else echo qemu; fi; }

processors() {
	said=$(timeout 30 virsh --connect qemu:///system domcapabilities --virttype "$1") && echo "$said" | put /run/nines-processors.xml
}

case $1 in
nova)
	type=$(virt_type)
	options="virt_type = $type"
	if [ "$type" = kvm ]; then
		echo "guests run on KVM"
	else
		echo "no guest runs on KVM here: QEMU emulates"
		grep -q '^cpu_models' /etc/nova/nova.conf || options="$options\\ncpu_mode = none"
	fi
	printf '[libvirt]\n%b\n' "$options" | put "$2"
	processors "$type" || echo "libvirt does not say which processors guests can have"
	;;
processors)
	processors "$(virt_type)"
	;;
libvirt)
	{
		printf '# Instances come here on one network, encrypted, and from nodes of the cluster alone.\n'
		printf 'migration_address = "%s"\nmigrate_tls_force = 1\nmigrate_tls_x509_verify = 1\n' "$3"
		if systemd-detect-virt --quiet --container; then
			# Control groups and security modules are the host's.
			printf 'cgroup_controllers = []\nsecurity_driver = "none"\n'
			# So is the directory with volumes, which looks like a disk of this machine alone. NFS and CephFS libvirt knows by itself.
			mkdir -p /var/lib/openstack
			printf 'shared_filesystems = [ "/var/lib/openstack" ]\n'
		fi
	} | put "$2"
	;;
*)
	echo "virtualization: nova, processors or libvirt, not $1" >&2
	exit 2
	;;
esac
