#!/bin/sh
# Reboots this node once the cluster can spare it. Give it to kured as --reboot-command.
set -eu
PATH=$PATH:/usr/local/bin:/opt/bin

if ! systemctl is-enabled --quiet perch.service && ! systemctl is-active --quiet perch.service; then
  exec systemctl reboot
fi

perch hold --slot --reason kured --timeout 1h
# The shutdown may end systemctl before it returns.
if ! systemctl reboot && [ "$(systemctl is-system-running)" != stopping ]; then
  perch release --reason kured
  exit 1
fi
