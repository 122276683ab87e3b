#!/bin/sh
# Gives the kubelet and runc what they expect of a machine of their own and systemd-nspawn withholds. What they set for the whole
# machine goes into copies.
set -e
[ -e /run/owned ] && exit
awk '$3 == "cgroup" {print $2}' /proc/mounts | sort -u | while read -r hierarchy; do
  mount -o remount,bind,rw "$hierarchy"
done
mkdir -p /run/sysctl
for name in vm/overcommit_memory vm/panic_on_oom kernel/panic kernel/panic_on_oops kernel/keys/root_maxkeys kernel/keys/root_maxbytes; do
  [ -e "/proc/sys/$name" ] || continue
  cat "/proc/sys/$name" >"/run/sysctl/$(basename "$name")"
  mount --bind "/run/sysctl/$(basename "$name")" "/proc/sys/$name"
done
ln -sf null /dev/kmsg # the kernel's log is the host's
: >/run/owned
