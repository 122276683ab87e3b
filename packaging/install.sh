#!/bin/sh
# Usage: packaging/install.sh DESTDIR PREFIX LDFLAGS. Installs bin/perch and the other files that the packages contain.
# An existing agent configuration is not overwritten.
set -eu
cd "$(dirname "$0")/.."
dest=$1
prefix=${2%/}
share=$dest$prefix/share
# The prefix becomes part of the commands in the systemd units.
case $prefix in
[!/]* | '' | *[!A-Za-z0-9._/+-]*)
  echo "invalid PREFIX \"$2\": use an absolute path of letters, digits and the characters . _ + -" >&2
  exit 1
  ;;
esac
pages=$(mktemp -d)
trap 'rm -rf "$pages"' EXIT
CGO_ENABLED=0 go build -trimpath -tags man -ldflags "$3" -o "$pages/writer" ./cmd/perch
"$pages/writer" man "$pages" --date "$(git log -1 --format=%ct 2>/dev/null || date +%s)"
packaging/notices.sh >"$pages/THIRD-PARTY-NOTICES"

install -D -m 0755 bin/perch "$dest$prefix/bin/perch"
install -D -m 0644 -t "$dest$prefix/lib/systemd/system" packaging/*.service packaging/*.timer
sed -i "s|=/usr/bin/perch |=$prefix/bin/perch |" "$dest$prefix/lib/systemd/system"/perch*.service
install -D -m 0644 packaging/perch.yaml "$share/doc/perch/perch.yaml"
# With another prefix, nothing is written outside of it. `perch setup` creates a missing configuration.
if [ "$prefix" = /usr ] && [ ! -e "$dest/etc/perch/perch.yaml" ]; then
  install -D -m 0644 packaging/perch.yaml "$dest/etc/perch/perch.yaml"
fi
find README.md SECURITY.md docs examples -type f -not -path 'examples/testdata/*' -not -name '*.go' -exec install -D -m 0644 {} "$share/doc/perch/{}" \;
install -m 0644 LICENSE "$pages/THIRD-PARTY-NOTICES" "$share/doc/perch"
install -D -m 0644 -t "$share/perch/schemas" packaging/schemas/*.json
install -d "$share/man/man1" "$share/man/man5"
install -m 0644 "$pages"/*.1 "$share/man/man1"
install -m 0644 "$pages"/*.5 "$share/man/man5"
install -D -m 0644 "$pages/perch.bash" "$share/bash-completion/completions/perch"
install -D -m 0644 "$pages/perch.fish" "$share/fish/vendor_completions.d/perch.fish"
install -D -m 0644 "$pages/_perch" "$share/zsh/site-functions/_perch"
