#!/bin/sh
# Usage: packaging/version.sh DESCRIBED. Converts the output of describe.sh to a version that dpkg and rpm accept and sort
# in Git order.
#
#   v1.2.3-dev.230.gabc   1.2.3~dev.230.gabc   sorts after all earlier releases, in commit order
#   v1.2.3-rc.1           1.2.3~rc.1           sorts before 1.2.3
#   v1.2.3                1.2.3
#   v1.2.3-4-gabc         1.2.3+4.gabc         sorts after 1.2.3 and before 1.2.4
set -eu
described=${1#v}
dirty=
case $described in *-dirty) dirty=.dirty described=${described%-dirty} ;; esac
after=$(printf '%s' "$described" | sed -n 's/^.*-\([0-9]\{1,\}\)-\(g[0-9a-f]\{1,\}\)$/\1.\2/p')
tag=$(printf '%s' "$described" | sed 's/-[0-9]\{1,\}-g[0-9a-f]\{1,\}$//')
case $tag in
[0-9]*.[0-9]*.[0-9]*)
  release=${tag%%-*}
  before=${tag#"$release"} before=${before#-}
  if [ -n "$before" ]; then before=$(printf '~%s' "$before" | tr - .); fi
  if [ -n "$dirty" ] && [ -z "$after" ]; then after=0; fi
  printf '%s%s%s%s\n' "$release" "$before" "${after:++$after}" "$dirty"
  ;;
*)
  echo "invalid version \"$1\": use the form v1.2.3, or leave VERSION unset" >&2
  exit 1
  ;;
esac
