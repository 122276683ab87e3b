#!/bin/sh
# The life of the deb on a Debian without a running systemd, as in a container or while an image is built. Runs as root in a copy
# of this machine that nothing else sees: dpkg.sh OLD NEW, two versions of the package.
set -eu
old=$1 new=$2
export DEBIAN_FRONTEND=noninteractive

say() { printf '== %s\n' "$*"; }
die() { printf 'FAIL: %s\n' "$*"; exit 1; }
install() { dpkg --no-triggers --force-unsafe-io -i "$@" </dev/null; } # A prompt makes it fail.
manifests() { cat /etc/kubernetes/manifests/etcd.yaml; }
kept() {
  [ "$(manifests)" = 'kind: Pod' ] || die "$1: the manifests have changed"
  grep -q 'url: /srv/fleet' /etc/perch/perch.yaml || die "$1: the configuration is not the operator's"
  [ -e /etc/perch/hold ] || die "$1: /etc/perch/hold is gone"
  [ -e /etc/perch/token ] || die "$1: a secret is gone"
  [ -e /var/lib/perch/state.json ] || die "$1: the state is gone"
}
wanted=/etc/systemd/system/multi-user.target.wants/perch.service

[ ! -d /run/systemd/system ] || die 'systemd runs here'
rm -rf /etc/perch /var/lib/perch /etc/kubernetes /var/lib/kubelet
mkdir -p /etc/kubernetes/manifests
echo 'kind: Pod' >/etc/kubernetes/manifests/etcd.yaml

say 'a fresh installation is enabled, and follows nothing'
install "$old"
[ -L "$wanted" ] || die 'it is not enabled'
code=0; perch config check --if-set || code=$?
[ "$code" = 1 ] || die "check --if-set exits with $code"
[ ! -e /var/lib/perch ] || die 'there is state already'

say 'an upgrade keeps configuration, state and hold'
sed -i 's,^  # url: .*,  url: /srv/fleet,' /etc/perch/perch.yaml
mkdir -p /var/lib/perch/revisions
touch /etc/perch/hold /etc/perch/token /var/lib/perch/state.json
perch config check --if-set || die 'the configuration is set'
install "$new"
kept 'upgrade'
[ -L "$wanted" ] || die 'it is not enabled any more'
install "$new"
kept 'the same once more'

say 'what the administrator has disabled stays so'
rm "$wanted"
install "$new"
[ ! -L "$wanted" ] || die 'it is enabled again'
ln -s /usr/lib/systemd/system/perch.service "$wanted"

say 'a downgrade works, too'
install --force-confold "$old"
kept 'downgrade'
install "$new"
kept 'upgrade after a downgrade'

say 'a removal leaves all that is not the program'
mkdir -p /var/log/perch && touch /var/log/perch/status # A killed agent leaves this file.
dpkg --no-triggers -r perch | tee /tmp/said
[ ! -e /var/log/perch ] || die 'the status file outlasts the package'
grep -q 'manifests are untouched' /tmp/said || die 'it does not say so'
[ ! -e /usr/bin/perch ] || die 'the program is there'
kept 'removal'

say 'and an installation finds it'
install "$new"
kept 'installation after removal'
[ -L "$wanted" ] || die 'it is not enabled'
[ ! -e /run/perch.installed-again ] || die 'something is left in /run'

say 'a purge leaves nothing but the manifests'
mkdir /srv/metrics
touch /srv/metrics/perch.prom /srv/metrics/other.prom
echo /srv/metrics/perch.prom >/var/lib/perch/textfile # as the agent does for metrics.textfile
dpkg --no-triggers -P perch
[ "$(ls /srv/metrics)" = other.prom ] || die "node_exporter goes on with $(ls /srv/metrics)"
[ ! -e /etc/perch ] || die "there is $(ls -d /etc/perch/*)"
[ ! -e /var/lib/perch ] || die "there is $(ls -d /var/lib/perch/*)"
[ ! -L "$wanted" ] || die 'it is enabled'
[ "$(manifests)" = 'kind: Pod' ] || die 'the manifests have changed'

say 'a purge keeps backups, snapshots and the keys for Secrets, and prints the command that deletes them'
install "$new"
mkdir -p /var/lib/perch/backups/.work /var/lib/perch/etcd /var/lib/perch/git /etc/perch/keys
precious='/etc/perch/age.txt
/etc/perch/keys/old key
/etc/perch/keys/ssh
/var/lib/perch/backup-ledger.json
/var/lib/perch/backups/cp-1_f7d178bf_20261229T024935Z.tar.zst
/var/lib/perch/etcd/kube-system-etcd-20261229T024935Z-cp-1.db'
printf '%s\n' "$precious" | xargs -d '\n' touch
touch /etc/perch/token /etc/perch/keys/deploy /var/lib/perch/state.json /var/lib/perch/git/HEAD /var/lib/perch/backups/.work/snapshot.db
echo AGE-SECRET-KEY-1EXAMPLE >'/etc/perch/keys/old key'
printf '%s\n' 'secrets:' '  identities:' '  - /etc/perch/keys/ssh # not /etc/perch/token' 'other: /etc/perch/keys/deploy' >>/etc/perch/perch.yaml
dpkg --no-triggers -P perch | tee /tmp/said
left=$(find /etc/perch /var/lib/perch ! -type d | LC_ALL=C sort)
[ "$left" = "$precious" ] || die "these files are left: $left"
grep -q 'kept /etc/perch/keys/ssh,' /tmp/said || die 'the SSH key is not named'
sh -ec "$(sed -n 's/^perch: to delete them, run: //p' /tmp/said)"
if [ -e /etc/perch ] || [ -e /var/lib/perch ]; then die 'the printed command has left something'; fi

say 'a fresh installation creates the configuration, unless there is one'
install "$new"
cmp /usr/share/perch/perch.yaml /etc/perch/perch.yaml || die 'the configuration is not the default'
dpkg --no-triggers -P perch
mkdir /etc/perch
echo '# provisioned' >/etc/perch/perch.yaml
install "$new"
[ "$(cat /etc/perch/perch.yaml)" = '# provisioned' ] || die 'the configuration was replaced'

# Wherever the kubelet says its manifests are: in the file, in a flag, or by a link from the usual place.
for way in file flag link; do
  say "a purge leaves manifests that are in its own folder ($way)"
  install "$new" >/dev/null
  rm -rf /var/lib/kubelet /etc/kubernetes
  mkdir -p /var/lib/kubelet /etc/kubernetes /var/lib/perch/manifests
  echo 'kind: Pod' >/var/lib/perch/manifests/etcd.yaml
  case $way in
  file) echo 'staticPodPath: "/var/lib/perch/manifests" # here' >/var/lib/kubelet/config.yaml ;;
  flag) echo 'KUBELET_KUBEADM_ARGS="--v=2 --pod-manifest-path=/var/lib/perch/manifests --x=y"' >/var/lib/kubelet/kubeadm-flags.env ;;
  link) ln -s /var/lib/perch/manifests /etc/kubernetes/manifests ;;
  esac
  dpkg --no-triggers -P perch 2>&1 | tee /tmp/said
  grep -q '/var/lib/perch was not removed because it contains' /tmp/said || die 'it does not say so'
  [ "$(cat /var/lib/perch/manifests/etcd.yaml)" = 'kind: Pod' ] || die 'the manifests are gone'
  [ ! -e /etc/perch ] || die '/etc/perch is left'
done

say 'a file system that somebody has mounted below is left'
install "$new" >/dev/null
rm -rf /var/lib/kubelet /etc/kubernetes /var/lib/perch
mkdir -p /var/lib/perch/elsewhere
mount -t tmpfs none /var/lib/perch/elsewhere
touch /var/lib/perch/elsewhere/file
dpkg --no-triggers -P perch
[ -e /var/lib/perch/elsewhere/file ] || die 'the file is gone'
umount /var/lib/perch/elsewhere
say 'all as it was promised'
