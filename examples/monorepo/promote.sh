#!/bin/bash
# Promotes a commit to a cluster once every node of staging has run it for a while, and then waits for that cluster.
#
# Usage, at the root of a full clone:
#   promote.sh COMMIT [CLUSTER]              promotes the commit to CLUSTER, which is production by default
#   promote.sh --pending COMMIT CLUSTER...   prints the clusters that need the commit, and changes nothing
#
# A cluster has the directory control-planes/CLUSTER, and follows the branch CLUSTER. CLUSTERS_DIR replaces control-planes,
# and STAGING_CLUSTER replaces staging.
#
# A promotion must be allowed to push the branch. STAGING_KUBECONFIG and PRODUCTION_KUBECONFIG name kubeconfigs that may
# read Nodes and Leases, in staging and in CLUSTER. SOAK is the time on staging, 10m by default.
# TIMEOUT limits the wait for each cluster, 2h by default. It must cover any wait for a maintenance window, and the
# soaks of the rollout groups, which repeat for each step of an upgrade.
# STAGING_SKIP and PRODUCTION_SKIP list the nodes not to wait for, such as standalone etcd hosts. Separate them with commas.
set -euo pipefail
clusters_dir=${CLUSTERS_DIR:-control-planes}
staging=$clusters_dir/${STAGING_CLUSTER:-staging}
soak=${SOAK:-10m}
timeout=${TIMEOUT:-2h}

usage() {
  echo "Usage: promote.sh COMMIT [CLUSTER], or promote.sh --pending COMMIT CLUSTER..." >&2
  exit 2
}

# Prints the commit at which the branch of a cluster is now. It fails if the cluster lacks its directory or its branch.
fetch_branch() {
  local cluster=$1
  git cat-file -e "$commit:$clusters_dir/$cluster/perch.yaml" && git fetch -q origin "refs/heads/$cluster" && git rev-parse FETCH_HEAD
}

# Succeeds only if perch has seen that no file that the cluster reads differs, and that no barrier lies in between.
# It compares with the cluster's branch and not with the previous push, whose job may have been canceled or rejected.
# The exit code of perch diff covers only Pods, so it would miss a change to the fleet file, for example.
is_unaffected() {
  local cluster=$1 base result
  base=$(fetch_branch "$cluster") &&
    result=$(perch diff "$base" "$commit" "$clusters_dir/$cluster" -o json) &&
    grep -Eq '"unaffected": ?true\b' <<< "$result"
}

if [ "${1:-}" = --pending ]; then
  [ $# -ge 3 ] || usage
  commit=$(git rev-parse --verify "$2^{commit}")
  for cluster in "${@:3}"; do
    is_unaffected "$cluster" || echo "$cluster"
  done
  exit 0
fi

[ $# -eq 1 ] || [ $# -eq 2 ] || usage
commit=$(git rev-parse --verify "$1^{commit}")
cluster=${2-production} # An empty name is an error, so that an unset variable in a pipeline does not select production.
production=$clusters_dir/$cluster
fetch_branch "$cluster" > /dev/null || {
  echo "Nothing was promoted: the cluster \"$cluster\" needs the file $production/perch.yaml, and a branch of its name on origin." >&2
  exit 1
}

# This fails if staging refuses the commit or rolls it back.
perch fleet wait "$commit" --path "$staging" --timeout "$timeout" --fetch --skip "${STAGING_SKIP:-}" --kubeconfig "$STAGING_KUBECONFIG" -o json

# This also fails if a Pod begins to fail after the commit. Its default timeout grows with the soak.
result=$(perch fleet wait "$commit" --path "$staging" --soak "$soak" --fetch --skip "${STAGING_SKIP:-}" --kubeconfig "$STAGING_KUBECONFIG" -o json) || {
  code=$?
  echo "$result"
  exit "$code"
}

# The command also succeeds if staging runs a later change, which may be the revert of this one.
if ! grep -Eq '"ahead": ?0\b' <<< "$result"; then
  echo "Staging already runs a later change, so this commit is left to the promotion of that one."
  exit 0
fi

# Staging now runs exactly this commit, so the cluster may rise to the versions that it has there. This also fails if the cluster
# would refuse the change, or would run a reverted change on its way. Exit code 6 means a change.
base=$(fetch_branch "$cluster")
perch diff "$base" "$commit" "$production" --not-above "$staging" || {
  code=$?
  [ "$code" -eq 6 ] || exit "$code"
}

# Without --force, Git only ever moves the branch forward.
git push origin "$commit:refs/heads/$cluster"
perch fleet wait "$commit" --path "$production" --timeout "$timeout" --fetch --skip "${PRODUCTION_SKIP:-}" --kubeconfig "$PRODUCTION_KUBECONFIG"
