#!/usr/bin/env bash
# Records a release, so that `make test` fails if a later commit is incompatible with it. Everything is recorded by the
# release's own code: the interfaces that it added, and the files of a node that it has managed.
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

# record_interfaces writes the lines that no other release has to $work/surface.
record_interfaces() {
  local path file
  mkdir "$work/all" "$work/surface"
  (cd "$work/source" && go test ./cmd/perch -count=1 -run '^TestReleasedInterfacesStay$' -record="$work/all")
  for path in "$work"/all/*.txt; do
    file=$(basename "$path")
    find "$surface" -name "$file" -exec cat {} + >"$work/known"
    # grep exits with 1 if the release has added nothing to this file.
    grep -vxFf "$work/known" "$path" >"$work/surface/$file" || [ $? = 1 ]
    [ -s "$work/surface/$file" ] || rm "$work/surface/$file"
  done
  echo "$commit" >"$work/surface/commit"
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
if pinned=$(grep -lx "$commit" "$surface"/*/commit); then
  fail "$release is already recorded in $(dirname "$pinned")"
fi

umask 022
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/source"
git archive "$commit" | tar -x -C "$work/source"
# These are the flags of the Makefile, so that the build cache is shared.
export CGO_ENABLED=0 GOFLAGS="-trimpath -ldflags=-w -gcflags=all=-dwarf=false ${GOFLAGS:-}"
record_interfaces
echo "Managing a sample node with $release. Its last commit is invalid on purpose."
record_node

state=sync/state/testdata/format-1-$release
mkdir "$nodes/$release"
mv "$work/surface" "$surface/$release"
mv "$work/node/state" "$state"
mv "$work/node" "$work/history.json" "$nodes/$release"
cp "$template/fleet.export" "$nodes/$release"
printf 'Recorded %s. Run "make test", and commit these directories:\n' "$release"
printf '  %s\n' "$surface/$release" "$state" "$nodes/$release"
