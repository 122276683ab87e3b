#!/usr/bin/env bash
# Usage: packaging/check.sh [DIST]. Verifies that the packages in DIST are reproducible by rebuilding them from a copy
# of the sources, with a different path, a different environment and an empty Go build cache. It then runs lintian,
# rpmlint and test/integration/contents. Set ONCE_MORE=cached to reuse the Go build cache for the rebuild.
set -euo pipefail
dist=$(cd "${1:-dist}" && pwd)
cd "$(dirname "$0")/.."
workdir=$(mktemp -d)
trap 'rm -rf "$workdir"' EXIT

mkdir "$workdir"/{sources,tmp,bin}
git ls-files -z --cached --others --exclude-standard | xargs -0 cp --parents -t "$workdir/sources" --no-preserve=timestamps
export VERSION=${VERSION:-$(packaging/describe.sh)} COMMIT=${COMMIT:-$(git rev-parse HEAD)}
export SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)}
(
  umask 077
  export TZ=Asia/Kolkata LC_ALL=C.UTF-8 TMPDIR=$workdir/tmp
  if [ "${ONCE_MORE:-}" != cached ]; then export GOCACHE=$workdir/cache; fi
  "$workdir/sources/packaging/build.sh" "$workdir/dist" >"$workdir/log" || { cat "$workdir/log"; exit 1; }
)
diff <(cd "$dist" && sha256sum -- *.deb *.rpm) <(cd "$workdir/dist" && sha256sum -- *.deb *.rpm) ||
  { echo "the packages in $dist differ from the rebuilt ones: run make packages; if they still differ, the build is not reproducible"; exit 1; }
echo "both builds are identical:"
(cd "$dist" && sha256sum -- *.deb *.rpm)

lintian --fail-on error,warning "$dist"/*.deb

# rpmlint extracts packages with cpio, and nfpm's packages contain absolute paths. Without this wrapper, the files would
# be extracted into the host's root file system instead of rpmlint's working directory.
printf '#!/bin/sh\nexec %s --no-absolute-filenames "$@"\n' "$(command -v cpio)" >"$workdir/bin/cpio"
chmod 755 "$workdir/bin/cpio"
PATH=$workdir/bin:$PATH rpmlint --strict -c packaging/rpmlint.toml "$dist"/*.rpm
[ ! -e /usr/share/licenses/perch ] || { echo 'rpmlint extracted the rpm into the root file system'; exit 1; }

cd test
PERCH_DIST=$dist ${GO:-go} test -tags packages -count=1 -timeout 20m ./integration/contents
