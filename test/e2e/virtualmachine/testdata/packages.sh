#!/usr/bin/env bash
# Usage: packages.sh OUT VERSION...
# Builds an apt repository with the package names of pkgs.k8s.io. To spare the emulator, the packages contain no programs.
set -euo pipefail
umask 022
mkdir "$1"
cd "$1"
shift
for version; do
  for name in kubectl kubelet; do
    mkdir -p root/DEBIAN
    printf '%s\n' "Package: $name" "Version: $version" 'Architecture: amd64' 'Maintainer: Operator <operator@example.com>' \
      "Description: $name" >root/DEBIAN/control
    if [ "$name" = kubelet ]; then
      # The playbook must load a changed unit, and keep the package from restarting the kubelet in an upgrade.
      mkdir -p root/usr/lib/systemd/system/kubelet.service.d
      printf '%s\n' '[Service]' "Environment=PACKAGE=$version" >root/usr/lib/systemd/system/kubelet.service.d/package.conf
      printf '%s\n' '#!/bin/sh' "[ -z \"\$2\" ] || deb-systemd-invoke restart kubelet.service" >root/DEBIAN/postinst
      chmod +x root/DEBIAN/postinst
    fi
    dpkg-deb -Znone --root-owner-group --build root .
    rm -r root
  done
done
apt-ftparchive packages . >Packages
