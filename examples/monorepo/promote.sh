#!/bin/bash
# Promotes a commit to production once every node of staging has run it for a while, and then waits for production.
#
# Usage: promote.sh COMMIT, at the root of a full clone that may push the branch production. STAGING_KUBECONFIG and
# PRODUCTION_KUBECONFIG name kubeconfigs that may read Nodes and Leases. SOAK is the time on staging, 10m by default.
# TIMEOUT limits the wait for each cluster, 2h by default. It must cover any wait for a maintenance window, and the
# soaks of the rollout groups, which repeat for each step of an upgrade.
set -euo pipefail
staging=control-planes/staging
production=control-planes/production
commit=$(git rev-parse --verify "$1^{commit}")
soak=${SOAK:-10m}
timeout=${TIMEOUT:-2h}

# This fails if staging refuses the commit or rolls it back.
perch fleet wait "$commit" --path "$staging" --timeout "$timeout" --fetch --kubeconfig "$STAGING_KUBECONFIG" -o json

# This also fails if a Pod begins to fail after the commit. Its default timeout grows with the soak.
result=$(perch fleet wait "$commit" --path "$staging" --soak "$soak" --fetch --kubeconfig "$STAGING_KUBECONFIG" -o json) || {
  code=$?
  echo "$result"
  exit "$code"
}

# The command also succeeds if staging runs a later change, which may be the revert of this one.
if ! grep -Eq '"ahead": ?0\b' <<< "$result"; then
  echo "Staging already runs a later change, so this commit is left to the promotion of that one."
  exit 0
fi

# Staging now runs exactly this commit, so production may rise to the versions that it has there. This also fails if production
# would refuse the change, or would run a reverted change on its way. Exit code 6 means a change.
git fetch -q origin refs/heads/production
perch diff "$(git rev-parse FETCH_HEAD)" "$commit" "$production" --not-above "$staging" || {
  code=$?
  [ "$code" -eq 6 ] || exit "$code"
}

# Without --force, Git only ever moves the branch forward.
git push origin "$commit:refs/heads/production"
perch fleet wait "$commit" --path "$production" --timeout "$timeout" --fetch --kubeconfig "$PRODUCTION_KUBECONFIG"
