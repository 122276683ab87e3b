#!/usr/bin/env bash
# Makes sure that a machine has what a part of the tests needs, before anything is compiled. As root on Debian it installs what is missing, and says so.
# Usage: needs.sh demo|test|e2e|package|ci|lint|release|repositories|podman|vm   Each part up to ci includes the ones before it.
set -euo pipefail
PATH=$PATH:/usr/sbin:/sbin # where sshd is, whoever asks

# command=package, or path=package for a library: for each part what it needs besides Go
declare -A needs=(
  [demo]='git make=make'
  [test]='sshd=openssh-server ssh=openssh-client gpg=gnupg curl gh openssl prometheus promtool=prometheus prometheus-node-exporter man=man-db'
  [e2e]='runc ip=iproute2 mount chromium etcdctl=etcd-client age zstd strace'
  [package]='debootstrap systemd-nspawn=systemd-container rpm dpkg mksquashfs=squashfs-tools apt-ftparchive=apt-utils createrepo_c=createrepo-c dnf ansible-playbook=ansible-core /usr/lib/python3/dist-packages/apt=python3-apt'
  [ci]='gcc lintian rpmlint cpio shellcheck ansible-lint'
  [podman]='podman runc'
  [vm]='debootstrap qemu-system-x86_64=qemu-system-x86 qemu-img=qemu-utils mke2fs=e2fsprogs ssh-keygen=openssh-client'
  [lint]='git shellcheck ansible-lint'
  [release]='git dpkg-deb=dpkg mksquashfs=squashfs-tools'
  [repositories]='gpg=gnupg dpkg-deb=dpkg apt-ftparchive=apt-utils rpmsign=rpm createrepo_c=createrepo-c'
)
parts=(demo test e2e package ci)

if [ $# != 1 ] || [ -z "${needs[$1]:-}" ]; then
  echo "usage: needs.sh ${parts[*]} lint release repositories podman vm" >&2
  exit 2
fi
case $1 in
  lint | release | repositories | podman | vm) parts=("$1") ;;
  e2e | package) [ "$(id -u)" = 0 ] || { echo 'these tests start a kubelet and a container runtime: run them as root' >&2; exit 1; } ;;
esac
missing=()
for part in "${parts[@]}"; do
  for need in ${needs[$part]}; do
    command -v "${need%%=*}" >/dev/null || [[ $need == /* && -e ${need%%=*} ]] || missing+=("${need##*=}")
  done
  [ "$part" = "$1" ] && break
done
[ ${#missing[@]} -gt 0 ] || exit 0

mapfile -t missing < <(printf '%s\n' "${missing[@]}" | sort -u)
install="apt-get install --no-install-recommends ${missing[*]}"
if [ "$(id -u)" != 0 ] || ! command -v apt-get >/dev/null; then
  echo "missing on this machine: ${missing[*]}; on Debian: sudo $install" >&2
  exit 1
fi
echo "==> installing what is missing on this machine: ${missing[*]}" >&2
export DEBIAN_FRONTEND=noninteractive
$install -q -y >/dev/null 2>&1 || { apt-get update -q >&2 && $install -q -y >&2; }
