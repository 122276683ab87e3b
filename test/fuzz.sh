#!/usr/bin/env bash
# Runs every fuzz target for a while, one after the other, and prints a line for each: test/fuzz.sh FUZZTIME [TARGET-REGEXP].
# PARALLEL is the number of processes, by default one a processor. Ends non-zero if a target found something; the input that
# did it is then in testdata/fuzz of the target's package, where every `go test` runs it again.
set -euo pipefail
cd "$(dirname "$0")/.."
time=${1:?how long for each target, such as 10m}
only=${2:-.}
parallel=${PARALLEL:-$(getconf _NPROCESSORS_ONLN)}
log=$(mktemp)
trap 'rm -f "$log"' EXIT

# targets prints the package and the name of each target. Unlike go test -list, it compiles nothing.
targets() {
  git grep --untracked -oE '^func Fuzz\w+' -- '*_test.go' | sed -E 's#^(.*)/[^/]+:func #./\1 #'
}

found=0 ran=0
list=$(targets)
while read -r package target; do
  [[ $target =~ $only ]] || continue
  ran=$((ran + 1))
  verdict=ok
  # By default, minimizing one large input may take a minute of the time.
  go test -run '^$' -fuzz "^$target\$" -fuzztime "$time" -fuzzminimizetime 100x -parallel "$parallel" "$package" >"$log" 2>&1 </dev/null || {
    verdict=FOUND
    found=$((found + 1))
  }
  printf '%-5s %-18s %s, %s\n' "$verdict" "$target" "$package" "$(grep -ao 'elapsed: .*' "$log" | tail -1 | sed 's, ([0-9]*/sec),,')"
  [ "$verdict" = ok ] || grep -av '^fuzz: elapsed\|^# Warning' "$log" | tail -n 60
done <<<"$list"
[ "$ran" -gt 0 ] || { echo "no fuzz target matches $only" >&2; exit 1; }
[ "$found" = 0 ]
