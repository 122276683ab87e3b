#!/usr/bin/env bash
# Usage: packaging/release.sh VERSION DIST. Builds all files of a release from the current commit into DIST, which must
# not exist. The result depends only on VERSION, the commit and the versions of the tools.
set -euo pipefail
umask 022
export LC_ALL=C TZ=UTC
[ $# = 2 ] || { echo 'usage: packaging/release.sh VERSION DIST' >&2; exit 2; }
version=$1
dist=$(realpath -m "$2")
cd "$(dirname "$0")/.."

fail() {
  echo "release: $1" >&2
  exit 1
}

# The packages of an alpha or beta would sort before those of the untagged commits that lead to it.
release=$(cat cmd/perch/VERSION)
[[ $version =~ ^"$release"(-rc\.[0-9]+)?$ ]] ||
  fail "invalid version \"$version\"; pass VERSION=$release or VERSION=$release-rc.1, or change cmd/perch/VERSION"
[ -z "$(git status --porcelain)" ] || fail 'the working tree has uncommitted changes, which could not be reproduced; commit or stash them'
commit=$(git rev-parse HEAD)
tagged=$(git rev-parse --quiet --verify "refs/tags/$version^{commit}" || echo "$commit")
[ "$tagged" = "$commit" ] || fail "the tag $version names another commit; check it out first"
[ ! -e "$dist" ] || fail "$dist already exists; remove it first"
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct)
export SOURCE_DATE_EPOCH

# The files are built from the commit, because the packages would also include ignored files from docs/ and examples/.
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
mkdir "$stage/source"
git archive HEAD | tar -x -C "$stage/source" --no-same-owner --no-same-permissions
cd "$stage/source"

VERSION=$version COMMIT=$commit ARCHES='amd64 arm64' packaging/build.sh "$stage/packages" >/dev/null
mkdir -p "$stage/packages/darwin_arm64/bin"
CGO_ENABLED=0 GOOS=darwin GOARCH=arm64 GOFLAGS='-trimpath -gcflags=all=-dwarf=false -buildvcs=false -mod=readonly' \
  go build -ldflags "-s -w -X main.version=$version -X main.commit=$commit" -o "$stage/packages/darwin_arm64/bin/perch" ./cmd/perch
install -D -m 0644 -t "$stage/packages/darwin_arm64/share/doc/perch" LICENSE README.md
GOOS=darwin GOARCH=arm64 packaging/notices.sh >"$stage/packages/darwin_arm64/share/doc/perch/THIRD-PARTY-NOTICES"
packaging/assemble.sh "$version" "$stage/packages" "$dist"
cat "$dist/SHA256SUMS"
