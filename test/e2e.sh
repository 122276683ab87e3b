#!/usr/bin/env bash
# Builds or reuses the real node's programs and runs the proofs on it. Fails, rather than skips, where something is missing.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
[ "$(id -u)" = 0 ] || { echo 'make e2e starts a kubelet and a container runtime: run it as root' >&2; exit 1; }
"$here/framework/components/build.sh" runc || echo 'All the same the proofs begin: TestStaticPodsWithConfigMaps will fail.' >&2
"$here/framework/components/build.sh" >/dev/null
cd "$here"
# Beside the node's own story: that the example fleet runs on one, what a cluster is told and allows, what etcd is asked, what a browser shows of a fleet, and what operators do to one.
rigs() { go test -tags e2e -count=1 -timeout 30m -p 1 ./framework/node ./framework/fleet ./integration/fleetreport ./integration/clusterpolicy ./integration/etcdmembers ./integration/fleetpage ./integration/fleetcommands; }
said=$(mktemp)
trap 'cat "$said"; rm "$said"' EXIT
rigs >"$said" 2>&1 &
# Several nodes at a time: they wait more than they work. Two cores bear four.
go test -tags e2e -count=1 -timeout 75m -parallel "${PARALLEL:-4}" -v "$@" ./e2e/singlenode || failed=1
wait $! || failed=1
exit "${failed:-0}"
