#!/usr/bin/env bash
# Usage: disk.sh CACHE OUT
# Builds the kernel, initrd, SSH keys and root disk of a Debian 13 machine in OUT, which already has kubelet and images.tar.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
cache=$1 out=$2
packages=(containerd runc git inotify-tools xfsprogs openssh-server selinux-policy-default policycoreutils initramfs-tools linux-image-cloud-amd64
  python3 python3-apt)

# in_root runs a command in a root directory. The mounts end with their namespace.
in_root() {
  # shellcheck disable=SC2016
  DEBIAN_FRONTEND=noninteractive unshare --mount --pid --fork sh -ec 'mount -t proc proc "$0/proc"; exec chroot "$0" "$@"' "$@"
}

debian=$cache/debian-trixie-$(sha256sum <<<"${packages[*]}" | cut -c1-8)
if [ ! -d "$debian" ]; then
  rm -rf "$debian.partial"
  unshare --mount debootstrap --variant=minbase --include=systemd,systemd-sysv,udev,dbus trixie "$debian.partial"
  # The emulator unpacks the initrd at every boot, so it has only the modules for the root disk.
  mkdir -p "$debian.partial/etc/initramfs-tools/conf.d" "$debian.partial/usr/share/initramfs-tools/modules.d"
  printf '%s\n' MODULES=list COMPRESS=gzip COMPRESSLEVEL=1 RESUME=none >"$debian.partial/etc/initramfs-tools/conf.d/vm.conf"
  printf '%s\n' virtio_pci virtio_blk ext4 >"$debian.partial/usr/share/initramfs-tools/modules.d/vm"
  in_root "$debian.partial" apt-get update -q
  in_root "$debian.partial" apt-get install -q -y --no-install-recommends -o Dpkg::Options::=--force-unsafe-io "${packages[@]}"
  in_root "$debian.partial" apt-get clean
  mv "$debian.partial" "$debian"
fi

root=$out/root
cp -a "$debian" "$root"
cp -r "$here/files/." "$root"
mv "$out/kubelet" "$root/usr/bin/kubelet"
mv "$out/images.tar" "$root/images.tar"
ssh-keygen -q -t ed25519 -N '' -f "$out/id"
install -D -m 600 "$out/id.pub" "$root/root/.ssh/authorized_keys"
cp "$root/etc/ssh/ssh_host_ed25519_key.pub" "$out/host.pub"
echo cp-1 >"$root/etc/hostname"
printf '%s\n' '127.0.0.1 localhost' '10.0.2.15 cp-1' >"$root/etc/hosts"
: >"$root/etc/resolv.conf"
in_root "$root" systemctl enable systemd-networkd kubelet at-boot
in_root "$root" systemctl mask systemd-networkd-wait-online getty.target apt-daily.timer apt-daily-upgrade.timer dpkg-db-backup.timer \
  selinux-autorelabel-mark
in_root "$root" setfiles -F -e /proc /etc/selinux/default/contexts/files/file_contexts /
cp "$root"/boot/vmlinuz-* "$out/kernel"
cp "$root"/boot/initrd.img-* "$out/initrd"
mke2fs -q -t ext4 -E lazy_itable_init=0 -d "$root" "$out/disk.raw" 10G
rm -rf "$root"
