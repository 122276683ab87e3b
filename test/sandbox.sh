#!/usr/bin/env bash
# Adopts the demo's simulated nodes, and opens a shell in a clone of their repository. Leaving that shell removes everything.
set -euo pipefail
# shellcheck source=test/demo/fleet.sh
. "$(dirname "$0")/demo/fleet.sh"

adopt_nodes() {
  local node
  for node in "${nodes[@]}"; do
    tar -C "$work/$node/manifests" -cf "$node.tar" .
  done
  perch init fleet --from cp-1.tar --from cp-2.tar --from cp-3.tar
  cd fleet
  git init -q -b main
  git add -A
  git commit -q -m 'Adopt the control plane'
  git remote add origin "$url"
  git push -q -u origin main
  for node in "${nodes[@]}"; do
    ssh "$node" sudo perch setup --url "$url"
  done
  perch fleet wait --timeout 2m
}

# The user's kubeconfig, SSH keys and caches stay out of reach.
export HOME=$work/home TMPDIR=$work/home
unset SSH_AUTH_SOCK HISTFILE PROMPT_COMMAND BASH_ENV "${!XDG_@}"
mkdir "$HOME"
(adopt_nodes) </dev/null >>"$log" 2>&1
cd fleet
perch fleet serve --listen 127.0.0.1:0 2>"$work/page" &
pids+=($!)
wait_for 'the fleet page' grep -qs http:// "$work/page"

cat <<TEXT

$(cat "$work/page")
This shell is in a clone of the fleet's repository, $PWD. Try these:

  1. Look around:        perch fleet status; perch status cp-2; ssh cp-3 sudo perch history
  2. Roll out a change:  sed -i 's/cpu: 250m/cpu: 300m/' base/kube-apiserver.yaml &&
                         git commit -am 'Request more CPU' && git push && perch fleet wait
  3. Make a mistake:     sed -i 's/--leader-elect=/--leader-elcet=/' base/kube-scheduler.yaml &&
                         git commit -am 'Tune the scheduler' && git push && perch fleet wait
  4. Revert it:          git revert --no-edit HEAD && git push && perch fleet wait

Without ssh, perch, sudo and systemctl act on cp-1. kubectl, kubeadm, reboot and similar commands are refused.
This shell is not a container: other commands, such as rm, act on your own machine.
Continue with docs/getting-started.md, or type exit to stop the nodes and remove all files.
TEXT
[ "$EUID" != 0 ] || echo "Warning: you are root, so the manual's edits below /etc and /var would change this machine."

export work
PS1='sandbox \W\$ ' bash --norc || true
