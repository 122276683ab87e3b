#!/usr/bin/env bash
# Runs golangci-lint and shellcheck, and reports only findings in lines that were written after the baseline commit.
# Usage: test/lint.sh BUILD-TAGS
set -euo pipefail
cd "$(dirname "$0")/.."
tags=${1:?usage: test/lint.sh BUILD-TAGS}
baseline=2796997
version=2.12.2
prefix=${PERCH_TEST_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/perch-test}/golangci-lint-$version

if ! git cat-file -e "$baseline^{commit}" 2>/dev/null; then
  echo "cannot identify new code: commit $baseline is missing; in a shallow clone, run: git fetch --unshallow" >&2
  exit 1
fi

install_golangci_lint() {
  if command -v micromamba >/dev/null &&
    micromamba create -y -q -p "$prefix" -c conda-forge --override-channels "golangci-lint=$version"; then
    return
  fi
  GOBIN=$prefix/bin go install "github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v$version"
}

# check_script prints the findings in the new lines of a script, and fails if there are any.
check_script() {
  local script=$1 findings old_lines
  findings=$(shellcheck --format=gcc "$script") && return
  [ -n "$findings" ] || return 1 # The tool itself failed.
  # git blame follows renames, and marks the lines that the baseline already had with "^".
  old_lines=$(git blame -s "$baseline.." -- "$script" 2>/dev/null | awk '/^\^/ {printf " %d ", NR}') || true
  awk -F: -v old="$old_lines" '!index(old, " " $2 " ") {print; found = 1} END {exit found}' <<<"$findings"
}

status=0
while read -r script; do
  [ ! -e "$script" ] || check_script "$script" || status=1
done < <(git ls-files --cached --others --exclude-standard '*.sh' 'packaging/maintainer/*' .ci/run)

[ -x "$prefix/bin/golangci-lint" ] || install_golangci_lint
config=$PWD/.golangci.yaml
for module in . test test/conformance/parity; do
  (cd "$module" && "$prefix/bin/golangci-lint" run --config "$config" --build-tags "$tags" --new-from-rev "$baseline" ./...) || status=1
done
exit "$status"
