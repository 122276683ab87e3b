#!/usr/bin/env bash
# Checks the packages of a folder: packaging/check.sh [DIST]. They are built once more, from a copy of the sources at another place,
# under other circumstances and without what Go keeps of earlier builds, and have to be the same to the last bit; lintian and
# rpmlint have to be content; and test/integration/contents opens them. ONCE_MORE=cached takes Go's cache for the second build.
set -euo pipefail
dist=$(cd "${1:-dist}" && pwd)
cd "$(dirname "$0")/.."
elsewhere=$(mktemp -d)
trap 'rm -rf "$elsewhere"' EXIT

mkdir "$elsewhere"/{sources,tmp,bin}
git ls-files -z --cached --others --exclude-standard | xargs -0 cp --parents -t "$elsewhere/sources" --no-preserve=timestamps
export VERSION=${VERSION:-$(git describe --tags --always --dirty)} COMMIT=${COMMIT:-$(git rev-parse HEAD)}
export COUNT=${COUNT:-$(git rev-list --count HEAD)} SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)}
(
  umask 077
  export TZ=Asia/Kolkata LC_ALL=C.UTF-8 TMPDIR=$elsewhere/tmp
  if [ "${ONCE_MORE:-}" != cached ]; then export GOCACHE=$elsewhere/cache; fi
  "$elsewhere/sources/packaging/build.sh" "$elsewhere/dist" >"$elsewhere/log" || { cat "$elsewhere/log"; exit 1; }
)
diff <(cd "$dist" && sha256sum -- *.deb *.rpm) <(cd "$elsewhere/dist" && sha256sum -- *.deb *.rpm) ||
  { echo "the packages of $dist are not what the sources give: run make packages, and look for what is not the same each time"; exit 1; }
echo "built twice, the same bytes:"
(cd "$dist" && sha256sum -- *.deb *.rpm)

lintian --fail-on error,warning "$dist"/*.deb

# rpmlint unpacks with cpio, and nfpm's packages hold absolute names: without this it would unpack them over this machine, and
# look for them in vain in its own folder.
printf '#!/bin/sh\nexec %s --no-absolute-filenames "$@"\n' "$(command -v cpio)" >"$elsewhere/bin/cpio"
chmod 755 "$elsewhere/bin/cpio"
PATH=$elsewhere/bin:$PATH rpmlint --strict -c packaging/rpmlint.toml "$dist"/*.rpm
[ ! -e /usr/share/licenses/perch ] || { echo 'rpmlint has unpacked the rpm over this machine'; exit 1; }

cd test
PERCH_DIST=$dist ${GO:-go} test -tags packages -count=1 -timeout 20m ./contents
