#!/usr/bin/env bash
# Demonstrates the adoption of three kubeadm nodes, a rollout, a refusal and a rollback, without root. perch and Git are
# real, and the programs in test/demo simulate the nodes and the cluster. The script fails if any outcome is unexpected.
# shellcheck disable=SC2016 # The commands are printed before they are evaluated.
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)
binary=$(realpath "${PERCH:-$root/bin/perch}")
recorded=$root/cmd/perch/internal/repo/scaffold/testdata/kubeadm/1.37
nodes=(cp-1 cp-2 cp-3)
# The directory contains Unix sockets, whose paths are limited to about 100 bytes.
work=$(mktemp -d /tmp/perch-demo.XXXXXX)
url=$work/fleet.git
# All kubelets and agents append to this file, so it has the order of their actions.
log=$work/nodes.log
pids=()

cleanup() {
  local code=$? node pid
  for node in "${nodes[@]}"; do
    [ ! -x "$work/$node/unit/systemctl" ] || "$work/$node/unit/systemctl" stop perch || true
  done
  for pid in "${pids[@]}"; do
    { kill "$pid" && wait "$pid"; } 2>/dev/null || true
  done
  if [ "$code" -ne 0 ] && [ -f "$log" ]; then
    printf '\nLog of the agents and kubelets:\n' >&2
    cat "$log" >&2
  fi
  rm -rf "$work"
}
trap cleanup EXIT

fail() { echo "demo failed: $*" >&2; exit 1; }

# step TITLE begins a step. Later checks read only what the nodes have logged since then.
step() {
  printf '\n== %s\n' "$1"
  logged_lines=$(wc -l <"$log")
}
read_step_log() { tail -n "+$((logged_lines + 1))" "$log"; }

# run COMMAND prints a command line and runs it.
run() {
  printf '$ %s\n' "$1"
  eval "$1"
}

# wait_for DESCRIPTION COMMAND... retries a command for at least a minute.
wait_for() {
  for _ in $(seq 300); do
    "${@:2}" && return
    sleep 0.2
  done
  fail "timed out waiting for $1"
}

# ssh NODE sudo COMMAND... runs a command with the paths and the systemctl of a simulated node.
ssh() {
  local dir=$work/$1
  shift 2
  [ "$1" != perch ] || set -- "$@" --config "$dir/perch.yaml"
  PATH=$dir/unit:$PATH "${@/#\/etc\/kubernetes/$dir}"
}

# start_cluster starts the API server, and sets port to its port.
start_cluster() {
  "$work/bin/fakeapiserver" "$work" "${nodes[@]}" 2>>"$log" &
  pids+=($!)
  wait_for 'the simulated API server' test -s "$work/kubeconfig"
  export KUBECONFIG=$work/kubeconfig
  port=$(sed -n 's/.*127\.0\.0\.1:\([0-9]*\).*/\1/p' "$KUBECONFIG")
  mkdir "$work/etc"
  cp "$KUBECONFIG" "$work/etc/scheduler.conf"
}

# start_node NODE starts a node with kubeadm's manifests, on which the perch package has just been installed. The host
# paths and the API server's port are replaced, so that the demo cannot reach a real cluster on this machine.
start_node() {
  local dir=$work/$1 manifest
  mkdir -p "$dir"/{manifests,unit}
  for manifest in "$recorded/$1"/kube-*.yaml; do
    sed -E "s,\b6443\b,$port,; s,path: (/etc/kubernetes|/var/lib),path: $work/etc," "$manifest" >"$dir/manifests/${manifest##*/}"
  done
  cp "$KUBECONFIG" "$dir/kubelet.conf"
  printf 'apiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\n' >"$dir/kubelet.yaml"
  "$work/bin/fakekubelet" "$dir" "$1" >>"$log" 2>&1 &
  pids+=($!)
  wait_for "the simulated kubelet of $1" test -s "$dir/healthz"

  install "$root/test/framework/node/systemctl.sh" "$dir/unit/systemctl"
  echo "$dir/perch.yaml" >"$dir/unit/config"
  ln -s "$log" "$dir/unit/perch.log"
  cat >"$dir/perch.yaml" <<YAML
apiVersion: perch/v1alpha1
kind: AgentConfiguration
source:
  schedule: "@every 1s"
node: {name: $1}
kubelet:
  config: $dir/kubelet.yaml
  flags: []
  kubeconfig: $dir/kubelet.conf
  staticPodPath: $dir/manifests
  rootDir: $dir
  healthz: $(cat "$dir/healthz")
  restart: []
runtime: {endpoint: "unix://$dir/cri.sock"}
kubernetes: {identity: kubelet}
etcd: {mode: none}
health: {soak: 1s}
state: {dir: $dir/state, volumes: $dir/volumes}
YAML
}

# await_verdict EXIT-CODE waits for the fleet's verdict on the last commit.
await_verdict() {
  local code=0
  perch fleet wait --timeout 2m >"$work/verdict" 2>&1 || code=$?
  [ "$code" = "$1" ] || fail "perch fleet wait exited with $code instead of $1: $(cat "$work/verdict")"
}

# has_settled reports whether every node has seen the last commit, and has neither a change in progress nor a slot.
has_settled() {
  local status
  status=$(perch fleet status -o json)
  [ "$(grep -c -E '"state": "(condemned|refused)"' <<<"$status")" = ${#nodes[@]} ] && ! grep -q '"turn"' <<<"$status"
}

# show_restarts prints the Pods that the kubelets have started in this step, except for the temporary ones of rehearsals.
show_restarts() { read_step_log | grep -E 'started Pod kube-[a-z-]*-cp-.$' || true; }

# show_status prints the fleet's status up to the details of each node, and saves it.
show_status() {
  run 'perch fleet status' | sed '/^Nodes:/,$d' | tee "$work/status"
  ! grep -q '^Warning' "$work/status" || fail 'a node has a warning'
}

# expect_one_node fails unless exactly one node has started any Pod in this step, even a temporary one.
expect_one_node() {
  [ "$(read_step_log | grep -o 'kubelet cp-.: started' | sort -u | wc -l)" = 1 ] || fail 'the commit did not stop at the first node'
}

# expect_no_change HASH fails if a Pod has restarted in this step, or if the manifests have another hash.
expect_no_change() {
  [ -z "$(show_restarts)" ] || fail 'a Pod was restarted'
  [ "$(hash_manifests)" = "$1" ] || fail 'a manifest was changed'
}

hash_manifests() { cat "$work"/cp-?/manifests/kube-*.yaml | sha256sum; }
list_flags() { grep -h -e '- --' "$work"/cp-?/manifests/kube-*.yaml; }

cat <<TEXT
Real:       perch, with one agent for each of three nodes, Git, and the manifests that kubeadm wrote.
Simulated:  the kubelets, the container runtime, the API server, ssh and systemd. No container runs.
Left out:   enrollment, leader election, and etcd, without which no rehearsal starts an API server.
Shortened:  the output, and the poll interval and soak time, from 30s to 1s.
TEXT
mkdir "$work/bin"
(cd "$root/test" && "${GO:-go}" build -o "$work/bin" ./demo/...)
ln -s "$binary" "$work/bin/perch"
export PATH=$work/bin:$PATH
# Ignore the user's Git configuration, which may require signing or run hooks.
export GIT_CONFIG_GLOBAL=/dev/null GIT_CONFIG_NOSYSTEM=1
export GIT_{AUTHOR,COMMITTER}_NAME=demo GIT_{AUTHOR,COMMITTER}_EMAIL=demo@example.com
cd "$work"
git init -q --bare -b main "$url"
start_cluster
for node in "${nodes[@]}"; do
  start_node "$node"
done

step 'Adopt three kubeadm nodes'
original=$(hash_manifests)
run 'for node in cp-1 cp-2 cp-3; do ssh "$node" sudo tar -C /etc/kubernetes/manifests -cf - . > "$node.tar"; done'
run 'perch init fleet --from cp-1.tar --from cp-2.tar --from cp-3.tar' >"$work/init"
grep -E '^(\$|Added)' "$work/init"
run 'cd fleet'
run "git init -q -b main && git add -A && git commit -q -m 'Adopt the control plane'"
run 'git push -q "$url" main'
for node in "${nodes[@]}"; do
  run "ssh $node sudo perch setup --url \"\$url\"" >"$work/setup" || fail "$(cat "$work/setup")"
  grep -E '^\$|next-sync|^The agent' "$work/setup"
done
await_verdict 0
expect_no_change "$original"

step 'A good commit goes to one node at a time'
run "sed -i 's/^    - kube-apiserver$/&\\n    - --shutdown-watch-termination-grace-period=2s/' base/kube-apiserver.yaml"
run "git commit -qam 'Shorten API server shutdown' && git push -q \"\$url\" main"
await_verdict 0
show_restarts
show_status
[ "$(list_flags | grep -c -e --shutdown-watch)" = 3 ] || fail 'the good commit did not reach all nodes'
order=$(read_step_log | sed -n -E 's/.*started Pod kube-apiserver-cp-.$/restart/p; s/.*confirmed: the node runs.*/confirm/p' | xargs)
[ "$order" = 'restart confirm restart confirm restart confirm' ] || fail "the nodes did not change one at a time: $order"

step 'A misspelled flag is refused on the first node, and reaches no other'
good=$(hash_manifests)
run "sed -i 's/--leader-elect=/--leader-elcet=/' base/kube-scheduler.yaml"
run "git commit -qam 'Tune the scheduler' && git push -q \"\$url\" main"
await_verdict 4
wait_for 'all nodes to see the block' has_settled
show_status
grep -q 'unknown flag: --leader-elcet' "$work/status" || fail 'the status does not name the cause'
expect_one_node
expect_no_change "$good"
echo 'No Pod was restarted.'
run 'git revert --no-edit HEAD > /dev/null && git push -q "$url" main'
await_verdict 0

step 'A port that kube-proxy uses passes the rehearsal, crashes the scheduler, and is rolled back'
good=$(list_flags)
run "sed -i 's/^    - kube-scheduler$/&\\n    - --secure-port=10256/; s/10259/10256/' base/kube-scheduler.yaml"
run "git commit -qam 'Change the port' && git push -q \"\$url\" main"
await_verdict 3
wait_for 'the rollback' has_settled
show_restarts
show_status
grep -q RolledBack "$work/status" || fail 'the status does not show the rollback'
first=$(awk '/RolledBack/ {print $2}' "$work/status")
run "ssh $first sudo perch status" | grep -E '^(\$|State|Health)|address already in use' | tee "$work/status"
grep -q 'address already in use' "$work/status" || fail "the status of $first does not show the scheduler's output"
! grep -E '^(State|Output):' "$root/README.md" | grep -v -x -F -f "$work/status" || fail "the README's excerpt is outdated"
expect_one_node
[ "$(list_flags)" = "$good" ] || fail 'the previous manifest was not restored'
echo 'The first node is back on its last good revision, and the other two never changed.'
