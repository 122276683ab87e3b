#!/bin/sh
# Usage: packaging/version.sh DESCRIBED [COUNT]. Prints a version that dpkg and rpm accept and sort in Git order.
# DESCRIBED is the output of `git describe --tags --always --dirty`, and COUNT is the number of commits.
#
#   v1.2.3          1.2.3
#   v1.2.3-rc.1     1.2.3~rc.1          sorts before 1.2.3
#   v1.2.3-4-gabc   1.2.3+4.gabc        sorts after 1.2.3 and before 1.2.4
#   abc             0.0.0~dev.230.gabc  untagged; sorts before every release, in commit order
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
  hash=$(printf '%s' "$tag" | sed -n 's/^[0-9a-f]\{7,\}$/.g&/p')
  printf '0.0.0~dev.%s%s%s\n' "${2:-0}" "$hash" "$dirty"
  ;;
esac
