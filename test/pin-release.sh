#!/usr/bin/env bash
# Records a release, so that `make test` fails if a later commit is incompatible with it. Everything is recorded by the
# release's own code: its interfaces, the keys that it stores, and the files of a node that it has managed.
# Usage: test/pin-release.sh TAG-OR-HASH
set -euo pipefail
cd "$(dirname "$0")/.."
release=${1:?usage: test/pin-release.sh TAG-OR-HASH}
surface=test/conformance/surface
nodes=test/integration/scripts/testdata/released
template=$PWD/$nodes/2796997 # Every node starts from this configuration, repository and throwaway key.

fail() {
  echo "pin-release: $*" >&2
  exit 1
}

# record_surface writes the interfaces of the release, and the stored keys of all releases, to $work/surface.
record_surface() {
  mkdir -p "$work/surface/interfaces"
  (cd "$work/source" && go test ./cmd/perch -count=1 -run '^Test(ReleasedInterfaces|StoredKeys)Stay$' -record="$work/surface")
  [ -s "$work/surface/stored.txt" ] || fail "$release has recorded no stored keys; it is older than this script"
  LC_ALL=C sort -u -o "$work/surface/stored.txt" "$work/surface/stored.txt" "$surface/stored.txt"
}

perch() { SUDO_USER=tester "$work/perch" --config "$work/node/agent.yaml" "$@"; }

# record_node creates, in $work/node, the node that TestUpgrade_FromReleasedState describes.
record_node() {
  local fleet=$work/fleet node=$work/node newest age
  (cd "$work/source" && go build -o "$work/perch" ./cmd/perch)
  git init -q -b main "$fleet"
  git -C "$fleet" fast-import --quiet <"$template/fleet.export"
  newest=$(git -C "$fleet" rev-parse main)
  mkdir -p "$node/manifests"
  sed "s,/tmp/perch-fixture,$work," "$template/node/agent.yaml" >"$node/agent.yaml"
  install -m 600 "$template/node/age.txt" "$node"
  install -m 644 "$template/node/manifests/foreign.yaml" "$node/manifests"
  git -C "$fleet" show "$newest~3:overlays/cp/web.yaml" | sed s/web:v1/web:v0/ >"$node/manifests/web.yaml"
  for age in 3 2 1; do
    git -C "$fleet" reset -q --hard "$newest~$age"
    perch once
  done
  perch rollback --reason 'latency since the push'
  perch once || [ $? = 4 ] # The rollback holds the node.
  perch hold --pod kube-system/proxy --reason 'somebody works on it'
  git -C "$fleet" reset -q --hard "$newest"
  perch once || [ $? = 1 ] # The newest commit is invalid.
  perch history -o json >"$work/history.json"
  # The Git cache is rebuilt on demand, and the locks are empty.
  rm -r "$node/state/git" "$node/state/lock" "$node/state/holds.lock"
  cp "$template/node/agent.yaml" "$node"
}

[[ $release =~ ^(v[0-9][0-9A-Za-z.-]*|[0-9a-f]{7,40})$ ]] || fail "$release is neither a version tag nor a commit hash"
commit=$(git rev-parse --quiet --verify "$release^{commit}") || fail "there is no commit $release"
if pinned=$(grep " $commit\$" "$surface/releases.txt"); then
  fail "$release is already recorded as ${pinned% *}"
fi
last=$(tail -n 1 "$surface/releases.txt")
git merge-base --is-ancestor "${last#* }" "$commit" || fail "$release does not follow the last release, ${last% *}"

umask 022
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/source"
git archive "$commit" | tar -x -C "$work/source"
# These are the flags of the Makefile, so that the build cache is shared.
export CGO_ENABLED=0 GOFLAGS="-trimpath -ldflags=-w -gcflags=all=-dwarf=false ${GOFLAGS:-}"
record_surface
echo "Managing a sample node with $release. Its last commit is invalid on purpose."
record_node

state=sync/state/testdata/format-1-$release
mkdir "$nodes/$release"
rm -r "$surface/interfaces"
mv "$work/surface"/* "$surface"
echo "$release $commit" >>"$surface/releases.txt"
mv "$work/node/state" "$state"
mv "$work/node" "$work/history.json" "$nodes/$release"
cp "$template/fleet.export" "$nodes/$release"
printf 'Recorded %s. Run "make test", and commit these directories:\n' "$release"
printf '  %s\n' "$surface" "$state" "$nodes/$release"
