#!/usr/bin/env bash
# Demonstrates a push, a failed rehearsal, an automatic rollback and a fix, without root. The agent and its health checks
# are real; test/demo/fakekubelet simulates the kubelet and the container runtime. The script fails if any outcome is
# unexpected.
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)
binary=${PERCH:-$root/bin/perch}
# The directory contains Unix sockets, whose paths are limited to about 100 bytes.
work=$(mktemp -d /tmp/perch-demo.XXXXXX)
pids=()

cleanup() {
  local code=$? pid
  for pid in "${pids[@]}"; do
    { kill "$pid" && wait "$pid"; } 2>/dev/null || true
  done
  if [ "$code" -ne 0 ] && [ -f "$work/agent.log" ]; then
    printf '\nAgent log:\n' >&2
    cat "$work/agent.log" >&2
  fi
  rm -rf "$work"
}
trap cleanup EXIT

step() { printf '\n== %s\n' "$*"; }
fail() { echo "demo failed: $*" >&2; exit 1; }
perch() { "$binary" "$@" --config "$work/agent.yaml"; }
show() { printf '$ %s\n' "$*"; "$@"; }

# wait_for DESCRIPTION COMMAND... retries a command for up to 30 seconds.
wait_for() {
  for _ in $(seq 300); do
    "${@:2}" && return
    sleep 0.1
  done
  fail "timed out waiting for $1"
}

# push MESSAGE FLAG commits and pushes a kube-scheduler Pod with the given flag.
push() {
  cat > pods/kube-scheduler.yaml <<YAML
apiVersion: v1
kind: Pod
metadata: {name: kube-scheduler, namespace: kube-system}
spec:
  hostNetwork: true
  containers:
  - name: kube-scheduler
    image: registry.k8s.io/kube-scheduler:v1.37.2
    command: [kube-scheduler, --kubeconfig=/etc/kubernetes/scheduler.conf, $2]
YAML
  git add -A
  printf '$ git commit -qam "%s" && git push -q\n' "$1"
  git commit -qam "$1"
  git push -q
}

echo 'This demo runs the real perch agent and its health checks against a simulated kubelet and'
echo 'container runtime. No containers are started. The soak time is 1s instead of the default 30s.'
(cd "$root/test" && "${GO:-go}" build -o "$work/fakekubelet" ./demo/fakekubelet)

# Ignore the user's Git configuration, which may require signing or run hooks.
export GIT_CONFIG_GLOBAL=/dev/null GIT_CONFIG_NOSYSTEM=1
export GIT_{AUTHOR,COMMITTER}_NAME=demo GIT_{AUTHOR,COMMITTER}_EMAIL=demo@example.com
mkdir -p "$work/fleet/pods" "$work/manifests"
cd "$work/fleet"
git init -q --bare -b main "$work/fleet.git"
git init -q -b main
git remote add origin "$work/fleet.git"
git config push.default current
echo 'resources: [kube-scheduler.yaml]' > pods/kustomization.yaml
cat > perch.yaml <<YAML
apiVersion: perch/v1alpha1
kind: Fleet
overlays: [{path: pods, nodeNames: [cp-1]}]
YAML

"$work/fakekubelet" "$work" &
pids+=($!)
wait_for 'the simulated kubelet' test -s "$work/healthz"
cat > "$work/agent.yaml" <<YAML
apiVersion: perch/v1alpha1
kind: AgentConfiguration
source: {url: "$work/fleet.git", ref: main, schedule: "@every 1h"}
node: {name: cp-1}
kubelet: {staticPodPath: "$work/manifests", rootDir: "$work", healthz: "$(cat "$work/healthz")", restart: []}
runtime: {endpoint: "unix://$work/cri.sock"}
health: {soak: 1s}
state: {dir: "$work/state", volumes: "$work/volumes"}
YAML
manifest=$work/manifests/kube-scheduler.yaml

step 'Start the agent on an empty node'
push 'Add the scheduler' --v=1
"$binary" run --config "$work/agent.yaml" 2> "$work/agent.log" &
pids=($! "${pids[@]}")
wait_for 'the agent' test -S "$work/state/perch.sock"
perch sync --wait > /dev/null
show perch status

step 'Push a good change'
push 'Raise the log level' --v=2
show perch sync --wait
grep -q -- --v=2 "$manifest" || fail 'the good change was not applied'
grep -q 'rehearsal passed' "$work/agent.log" || fail 'the good change did not pass its rehearsal'

step 'Push a misspelled flag, which the rehearsal refuses'
cp "$manifest" "$work/good.yaml"
push 'Enable leader election' --leader-elcet=true
if show perch sync --wait; then
  fail 'the misspelled flag was confirmed'
fi
grep -q '"rehearsed": *true' <<< "$(perch status -o json)" || fail 'the rehearsal did not refuse the misspelled flag'
cmp -s "$manifest" "$work/good.yaml" || fail 'the manifest was changed'
echo 'perch did not change the manifest, so the scheduler was not restarted.'

step 'Push a mistake that passes the rehearsal, but crashes the scheduler'
push 'Use a configuration file' --config=/etc/scheduler.yaml
if show perch sync --wait; then
  fail 'the bad change was confirmed'
fi
show perch status
grep -q '"outcome": *"RolledBack"' <<< "$(perch history -o json)" || fail 'the bad change was not rolled back'
if grep -q -- --config "$manifest" || ! grep -q -- --v=2 "$manifest"; then
  fail 'the previous manifest was not restored'
fi
echo 'perch restored the previous manifest and blocked the bad revision.'

step 'Push the fix'
push 'Use a flag instead of the file' --leader-elect=true
show perch sync --wait
grep -q -- --leader-elect=true "$manifest" || fail 'the fix was not applied'
show perch history
