#!/usr/bin/env bash
# Demonstrates the adoption of three kubeadm nodes, a rollout, a refusal and a rollback, without root. perch and Git are
# real, and the programs in test/demo simulate the nodes and the cluster. The script fails if any outcome is unexpected.
# shellcheck disable=SC2016 # The commands are printed before they are evaluated.
set -euo pipefail
# shellcheck source=test/demo/fleet.sh
. "$(dirname "$0")/demo/fleet.sh"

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
run "echo 'components: [../components/fast-restarts]' >> base/kustomization.yaml"
run "git commit -qam 'Restart faster' && git push -q \"\$url\" main"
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
