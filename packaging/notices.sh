#!/usr/bin/env bash
# Usage: packaging/notices.sh. Prints the licenses and notices of Go and of the modules that are linked into perch for the
# current GOOS and GOARCH. It fails if a module has no license.
set -euo pipefail
shopt -s nullglob nocaseglob
export LC_ALL=C CGO_ENABLED=0
cd "$(dirname "$0")/.."

declare -A owners_by_hash file_by_hash is_visited is_licensed
hashes=()

# add_directory OWNER DIRECTORY records the texts in a directory. Many owners have the same text, which is printed once.
add_directory() {
  local file hash
  [ -z "${is_visited[$2]:-}" ] || return 0
  is_visited[$2]=1
  for file in "$2"/{*licen[cs]e*,copying*,notice*,patents*}; do
    [[ -f $file && $file != *.go && $file != *.sh && $file != *.y*ml && $file != */.* ]] || continue
    [[ ${file,,} =~ /(notice|patents)[^/]*$ ]] || is_licensed[$2]=1
    hash=$(sha256sum <"$file")
    [ -n "${file_by_hash[$hash]:-}" ] || hashes+=("$hash")
    file_by_hash[$hash]=$file
    owners_by_hash[$hash]+="$1: ${file##*/}"$'\n'
  done
}

goroot=$(go env GOROOT)
add_directory "Go $(go env GOVERSION)" "$goroot"
packages=$(go list -deps -f '{{with .Module}}{{if not .Main}}{{.Path}}	{{.Version}}	{{.Dir}}	{{$.Dir}}{{end}}{{end}}' ./cmd/perch | sort)
while IFS=$'\t' read -r module version root dir; do
  add_directory "$module $version" "$root"
  [ -n "${is_licensed[$root]:-}" ] || { echo "module $module $version has no license file in $root" >&2; exit 1; }
  # A module may include copies of other projects, with their own terms.
  for (( ; ${#dir} > ${#root}; )); do
    add_directory "$module${dir#"$root"} $version" "$dir"
    dir=${dir%/*}
  done
done <<<"$packages"

echo 'perch includes the following software. Each text follows the list of the components to which it applies.'
echo 'The source code of each module is available under its name and version, for example with "go mod download".'
# Debian and other distributions move this file out of their Go.
[ -n "${is_licensed[$goroot]:-}" ] || echo 'The license of Go, which was not installed with the compiler, is at https://go.dev/LICENSE.'
for hash in "${hashes[@]}"; do
  printf '\n%s\n%s\n' '================================================================================' "${owners_by_hash[$hash]}"
  tr -d '\r' <"${file_by_hash[$hash]}"
done
