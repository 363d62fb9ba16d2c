#!/usr/bin/env bash
# Prints the make targets that build what the tests of some packages start.
#
#   hack/test-requirements.sh PACKAGE...
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

list=$(go list -f '{{range .TestGoFiles}}{{println (print $.Dir "/" .)}}{{end}}{{range .XTestGoFiles}}{{println (print $.Dir "/" .)}}{{end}}' "$@")
[ -n "$list" ] || exit 0
mapfile -t files <<<"$list"

if grep -qE '\.Kubectl\(|testkubectl\.(New|Program)' "${files[@]}"; then
  echo bin/kubectl
fi
if grep -qE '(Start|Open)Reference' "${files[@]}"; then
  echo reference-pds-if-possible
fi
