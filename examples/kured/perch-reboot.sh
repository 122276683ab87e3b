#!/bin/sh
# Reboots this node once the cluster can spare it. Give it to kured as --reboot-command.
set -eu
PATH=$PATH:/usr/local/bin:/opt/bin

# A package may enable the service before perch is set up. Only exit code 1 means that: a node with a broken configuration or
# a broken perch must still wait for its turn.
expects_agent() {
  systemctl is-enabled --quiet perch.service || return 1
  perch config check --if-set || [ $? != 1 ]
}

if ! systemctl is-active --quiet perch.service && ! expects_agent; then
  exec systemctl reboot
fi

perch hold --slot --reason kured --timeout 1h
# The shutdown may end systemctl before it returns.
if ! systemctl reboot && [ "$(systemctl is-system-running)" != stopping ]; then
  perch release --reason kured
  exit 1
fi
