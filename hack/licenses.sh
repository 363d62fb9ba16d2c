#!/usr/bin/env bash
# Prints the licenses and notices of all code that the given programs contain, for GOOS and GOARCH.
# It fails if a module has no license.
#
#   hack/licenses.sh PACKAGE...
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
export LC_ALL=C
shopt -s nullglob nocaseglob

packages=$(go list -deps -f '{{$dir := .Dir}}{{with .Module}}{{if not .Main}}{{.Path}}@{{.Version}}|{{.Dir}}|{{$dir}}{{end}}{{end}}' "$@" | sort)

printf '===== The Go standard library\n\n'
cat "$(go env GOROOT)/LICENSE"

# A package can have its own license, so search each directory up to the root of its module.
declare -A printed
while IFS='|' read -r module root dir; do
  licensed=false
  while [[ $dir = "$root"* ]]; do
    for file in "$dir"/{licen[cs]e,copying,copyright,notice,patents}*; do
      [[ -f $file && $file != *.go ]] || continue
      licensed=true
      [ -z "${printed[$file]:-}" ] || continue
      printed[$file]=yes
      printf '\n===== %s\n\n' "$module${file#"$root"}"
      cat "$file"
    done
    dir=${dir%/*}
  done
  $licensed || { echo "$module has no license file, so it cannot be released: remove the dependency" >&2; exit 1; }
done <<<"$packages"
