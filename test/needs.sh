#!/usr/bin/env bash
# Makes sure that a machine has what a part of the tests needs, before anything is compiled. As root on Debian it installs what is missing, and says so.
# Usage: needs.sh demo|test|servers|e2e|package|ci|lint|release|repositories|podman|vm|robustness   Each part up to ci includes the ones before it.
set -euo pipefail
PATH=$PATH:/usr/sbin:/sbin # where sshd is, whoever asks

# command=package, or path=package for a library: for each part what it needs besides Go
declare -A needs=(
  [demo]='git make=make'
  [test]='ssh-keygen=openssh-client gpg=gnupg curl openssl'
  [servers]='sshd=openssh-server gh prometheus promtool=prometheus prometheus-node-exporter'
  [e2e]='runc ip=iproute2 mount chromium etcdctl=etcd-client age jq zstd strace mkfs.ext4=e2fsprogs'
  [package]='debootstrap systemd-nspawn=systemd-container rpm dpkg mksquashfs=squashfs-tools apt-ftparchive=apt-utils createrepo_c=createrepo-c dnf ansible-playbook=ansible-core /usr/lib/python3/dist-packages/apt=python3-apt'
  [ci]='man=man-db gcc lintian rpmlint cpio shellcheck ansible-lint mypy pyflakes3'
  [robustness]='nft=nftables age-keygen=age etcdctl=etcd-client zstd openssl'
  [podman]='podman runc'
  [vm]='debootstrap qemu-system-x86_64=qemu-system-x86 qemu-img=qemu-utils mke2fs=e2fsprogs ssh-keygen=openssh-client dpkg apt-ftparchive=apt-utils'
  [lint]='git shellcheck ansible-lint mypy pyflakes3'
  [release]='git dpkg-deb=dpkg mksquashfs=squashfs-tools'
  [repositories]='gpg=gnupg dpkg-deb=dpkg apt-ftparchive=apt-utils rpmsign=rpm createrepo_c=createrepo-c'
)
parts=(demo test servers e2e package ci)

if [ $# != 1 ] || [ -z "${needs[$1]:-}" ]; then
  echo "usage: needs.sh ${parts[*]} lint release repositories podman vm robustness" >&2
  exit 2
fi
case $1 in
  lint | release | repositories | podman | vm | robustness) parts=("$1") ;;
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

# Debian starts the service of a new package unless policy-rc.d forbids that (invoke-rc.d(8)), and enables it unless a preset does
# (systemd.preset(5)). Two runs must not remove each other's files.
exec 9<"$0" && flock 9
policy=/usr/sbin/policy-rc.d preset=/run/systemd/system-preset/00-perch-tests.preset
restore() {
  rm -f "$policy" "$preset"
  [ ! -e "$policy.perch" ] || mv "$policy.perch" "$policy"
}
[ ! -e "$policy" ] || [ -e "$policy.perch" ] || mv "$policy" "$policy.perch"
trap restore EXIT
printf '#!/bin/sh\nexit 101\n' >"$policy" && chmod +x "$policy"
mkdir -p "${preset%/*}" && echo 'disable *' >"$preset"
install+=' -q -y -o DPkg::Lock::Timeout=600'
$install >/dev/null 2>&1 || { apt-get update -q >&2 && $install >&2; }
