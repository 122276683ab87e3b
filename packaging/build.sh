#!/usr/bin/env bash
# Usage: packaging/build.sh [DIST]. Builds the deb and rpm packages for each architecture into DIST. The build is
# reproducible and independent of the checkout path. VERSION defaults to the output of describe.sh, COMMIT and
# SOURCE_DATE_EPOCH to values from Git, and ARCHES to "amd64 arm64".
set -euo pipefail
umask 022
export LC_ALL=C TZ=UTC
mkdir -p "${1:-dist}"
dist=$(cd "${1:-dist}" && pwd)
cd "$(dirname "$0")/.."

described=${VERSION:-$(packaging/describe.sh)}
commit=${COMMIT:-$(git rev-parse HEAD 2>/dev/null || echo unknown)}
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || echo 0)}
VERSION=$(packaging/version.sh "$described")
export SOURCE_DATE_EPOCH VERSION

# An untagged build is numbered by its count of commits, which is too low in a shallow clone.
if [[ $described == *-dev.* && -e .git && $(git rev-parse --is-shallow-repository) == true ]]; then
  echo "warning: this clone is shallow, so version $VERSION sorts below earlier builds and will not upgrade them; run: git fetch --unshallow" >&2
fi

# Keep the build path out of the binary and out of the tools, whose hash is recorded in the SBOM.
export CGO_ENABLED=0 GOFLAGS="-trimpath -gcflags=all=-dwarf=false -buildvcs=false -mod=readonly"
ldflags="-s -w -X main.version=$described -X main.commit=$commit"
tool() { (unset GOOS GOARCH; go tool -modfile=packaging/tools/go.mod -n "$1"); }
nfpm=$(tool nfpm)
sbom=$(tool cyclonedx-gomod)
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT

# Stage the architecture-independent files.
common=$stage/common
mkdir -p "$common"/{man1,man5}
go build -tags man -ldflags "$ldflags" -o "$stage/writer" ./cmd/perch
"$stage/writer" man "$common" --date "$SOURCE_DATE_EPOCH"
mv "$common"/*.1 "$common/man1"
mv "$common"/*.5 "$common/man5"
cp -r packaging/{nfpm.yaml,perch.service,perch-renew-certificates.{service,timer},perch.yaml,copyright,lintian-overrides,maintainer,schemas} LICENSE README.md SECURITY.md CHANGELOG.md docs "$common"
mkdir "$common/examples"
cp -r examples/*/ "$common/examples"
rm -r "$common/examples/testdata" "$common/examples/cluster/embed.go"
chmod -R u=rwX,go=rX "$common"/{docs,examples}
gzip -9nk "$common/CHANGELOG.md"
gzip -9n "$common"/man?/*
cat >"$common/changelog.yaml" <<EOF
- semver: $VERSION-1
  date: $(date -u -d "@$SOURCE_DATE_EPOCH" +%Y-%m-%dT%H:%M:%SZ)
  packager: perch maintainers <perch-gitops@users.noreply.github.com>
  deb: {urgency: medium, distributions: [unstable]}
  changes:
  - {commit: "$commit", note: "Built from commit ${commit:0:12}; see CHANGELOG.md for the changes."}
EOF

for arch in ${ARCHES:-amd64 arm64}; do
  cp -r "$common" "$stage/$arch"
  GOOS=linux GOARCH=$arch go build -ldflags "$ldflags" -o "$stage/$arch/perch" ./cmd/perch
  GOOS=linux GOARCH=$arch packaging/notices.sh >"$stage/$arch/THIRD-PARTY-NOTICES"
  cd "$stage/$arch"
  "$sbom" bin -json -noserial -notimestamp -version "$described" -output sbom.cdx.json perch
  # nfpm ignores SOURCE_DATE_EPOCH for the files of a tree (addTree in its files/files.go).
  find . -exec touch -d "@$SOURCE_DATE_EPOCH" {} +
  for kind in deb rpm; do
    ARCH=$arch "$nfpm" package -f nfpm.yaml -p "$kind" -t "$dist/"
  done
  cd - >/dev/null
done
ls -l "$dist"/*.deb "$dist"/*.rpm
