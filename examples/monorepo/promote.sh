#!/bin/bash
# Promotes a commit to production once every node of staging has run it for a while, and then waits for production.
#
# Usage: promote.sh COMMIT, in a full clone that may push the branch production. STAGING_KUBECONFIG and
# PRODUCTION_KUBECONFIG name kubeconfigs that may read Nodes and Leases. SOAK is the time on staging, 10m by default.
set -euo pipefail
commit=$(git rev-parse --verify "$1^{commit}")

# This fails if staging refuses the commit or rolls it back, or if a Pod begins to fail after it.
result=$(perch fleet wait "$commit" --soak "${SOAK:-10m}" --fetch --kubeconfig "$STAGING_KUBECONFIG" -o json) || {
  code=$?
  echo "$result"
  exit "$code"
}

# The command also succeeds if staging runs a later change, which may be the revert of this one.
if ! grep -Eq '"ahead": ?0\b' <<< "$result"; then
  echo "Staging already runs a later change, so this commit is left to the promotion of that one."
  exit 0
fi

# Without --force, Git only ever moves the branch forward.
git push origin "$commit:refs/heads/production"
perch fleet wait "$commit" --fetch --kubeconfig "$PRODUCTION_KUBECONFIG"
