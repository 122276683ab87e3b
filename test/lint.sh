#!/usr/bin/env bash
# Runs actionlint, ansible-lint, pyflakes, mypy, golangci-lint and shellcheck. The last two report only findings in lines
# that were written after the baseline commit.
# Usage: test/lint.sh BUILD-TAGS
set -euo pipefail
cd "$(dirname "$0")/.."
tags=${1:?usage: test/lint.sh BUILD-TAGS}
baseline=2796997
cache=${PERCH_TEST_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/perch-test}

if ! git cat-file -e "$baseline^{commit}" 2>/dev/null; then
  echo "cannot identify new code: commit $baseline is missing; in a shallow clone, run: git fetch --unshallow" >&2
  exit 1
fi

# install_linter NAME VERSION GO-PACKAGE prints the path of a linter. It downloads or compiles a missing one.
install_linter() {
  local prefix=$cache/$1-$2
  if [ ! -x "$prefix/bin/$1" ] && command -v micromamba >/dev/null; then
    micromamba create -y -q -p "$prefix" -c conda-forge --override-channels "$1=$2" >&2 || true
  fi
  [ -x "$prefix/bin/$1" ] || GOBIN=$prefix/bin go install "$3@v$2" || return
  echo "$prefix/bin/$1"
}

# check_script prints the findings in the new lines of a script, and fails if there are any.
check_script() {
  local script=$1 findings old_lines
  findings=$(shellcheck --external-sources --format=gcc "$script") && return
  [ -n "$findings" ] || return 1 # The tool itself failed.
  # git blame follows renames, and marks the lines that the baseline already had with "^".
  old_lines=$(git blame -s "$baseline.." -- "$script" 2>/dev/null | awk '/^\^/ {printf " %d ", NR}') || true
  awk -F: -v old="$old_lines" '!index(old, " " $2 " ") {print; found = 1} END {exit found}' <<<"$findings"
}

status=0
while read -r script; do
  [ ! -e "$script" ] || check_script "$script" || status=1
done < <(git ls-files --cached --others --exclude-standard '*.sh' 'packaging/maintainer/*' .ci/run)

actionlint=$(install_linter actionlint 1.7.12 github.com/rhysd/actionlint/cmd/actionlint)
"$actionlint" .github/workflows/*.yaml examples/ci/github-*.yaml || status=1
# ansible-lint refuses to run unless the first Ansible on the PATH is the one that it imports.
ansible_dir=$(dirname "$(command -v ansible-lint)")
(cd examples/ansible && PATH=$ansible_dir:$PATH LC_ALL=C.UTF-8 ansible-lint -q --offline ./*.yaml </dev/null 2>&1 | cat) || status=1

mapfile -t python_files < <(git ls-files --cached --others --exclude-standard '*.py')
pyflakes3 "${python_files[@]}" || status=1
# Ansible has no type stubs.
mypy --strict --ignore-missing-imports --no-error-summary --cache-dir=/dev/null "${python_files[@]}" || status=1

golangci_lint=$(install_linter golangci-lint 2.16.0 github.com/golangci/golangci-lint/v2/cmd/golangci-lint)
config=$PWD/.golangci.yaml
for module in . test test/conformance/parity; do
  (cd "$module" && "$golangci_lint" run --config "$config" --build-tags "$tags" --new-from-rev "$baseline" ./...) || status=1
done
exit "$status"
