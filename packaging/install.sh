#!/bin/sh
# Usage: packaging/install.sh DESTDIR LDFLAGS. Installs bin/perch and the other files that the packages contain. An
# existing agent configuration is not overwritten.
set -eu
cd "$(dirname "$0")/.."
dest=$1 share=$1/usr/share
pages=$(mktemp -d)
trap 'rm -rf "$pages"' EXIT
CGO_ENABLED=0 go build -trimpath -tags man -ldflags "$2" -o "$pages/writer" ./cmd/perch
"$pages/writer" man "$pages" --date "$(git log -1 --format=%ct 2>/dev/null || date +%s)"

install -D -m 0755 bin/perch "$dest/usr/bin/perch"
install -D -m 0644 -t "$dest/usr/lib/systemd/system" packaging/*.service packaging/*.timer
install -D -m 0644 packaging/perch.yaml "$share/doc/perch/perch.yaml"
[ -e "$dest/etc/perch/perch.yaml" ] || install -D -m 0644 packaging/perch.yaml "$dest/etc/perch/perch.yaml"
find README.md SECURITY.md docs examples -type f -not -path 'examples/testdata/*' -not -name '*.go' -exec install -D -m 0644 {} "$share/doc/perch/{}" \;
install -D -m 0644 -t "$share/perch/schemas" packaging/schemas/*.json
install -d "$share/man/man1" "$share/man/man5"
install -m 0644 "$pages"/*.1 "$share/man/man1"
install -m 0644 "$pages"/*.5 "$share/man/man5"
install -D -m 0644 "$pages/perch.bash" "$share/bash-completion/completions/perch"
install -D -m 0644 "$pages/perch.fish" "$share/fish/vendor_completions.d/perch.fish"
install -D -m 0644 "$pages/_perch" "$share/zsh/site-functions/_perch"
