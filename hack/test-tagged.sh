#!/usr/bin/env bash
# Runs only the tests in files that have a build tag. `go test -tags` would also repeat the other
# tests of the same packages.
#
#   hack/test-tagged.sh TAG go test [FLAG...]
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
tag=$1
shift

files=$(grep -rlxE --include='*_test.go' --exclude-dir=node_modules "//go:build (linux && )?$tag" cmd internal pkg test) ||
  { echo "no test file has the build tag $tag" >&2; exit 1; }

declare -A tests
for file in $files; do
  tests[${file%/*}]+=$(sed -nE 's/^func ((Test|Fuzz|Example)\w*)\(.*/|\1/p' "$file" | tr -d '\n')
done
for package in "${!tests[@]}"; do
  echo "-run ^(${tests[$package]#|})\$ ./$package"
done | xargs -L 1 -P 3 "$@" -tags "$tag"
