#!/usr/bin/env bash
# Builds or reuses the real nodes' programs and runs the proofs on three nodes. Fails, rather than skips, where something is missing.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
[ "$(id -u)" = 0 ] || { echo 'make e2e-fleet starts kubelets, container runtimes and network namespaces: run it as root' >&2; exit 1; }
"$here/framework/components/build.sh" >/dev/null
cd "$here"
go test -tags e2efleet -count=1 ./framework/cluster # what it looks with
# One cluster at a time: three nodes are what two cores bear. One package at a time, too, else nothing is seen of an hour's story until its end.
exec go test -tags e2efleet -count=1 -timeout "${TIMEOUT:-120m}" -parallel 1 -v "$@" ./e2e/multinode
