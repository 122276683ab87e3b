#!/bin/sh
# What a user would write instead of running an agent: ask for the branch's commit, and fetch when it is another one.
# Usage: loop.sh REPOSITORY URL BRANCH TIMES. What was seen last is kept in REPOSITORY/seen. It does not wait in between,
# and starts no program but git, so that nothing else is in the figures.
set -eu
seen=
[ ! -e "$1/seen" ] || read -r seen <"$1/seen"
n=$4
while [ "$n" -gt 0 ]; do
  n=$((n - 1))
  line=$(git ls-remote -q "$2" "refs/heads/$3")
  now=${line%%[!0-9a-f]*}
  [ -n "$now" ] || exit 1
  [ "$now" != "$seen" ] || continue
  git -C "$1" fetch -q "$2" "+refs/heads/$3:refs/remotes/origin/$3"
  seen=$now
  echo "$seen" >"$1/seen"
done
