#!/usr/bin/env bash
# Runs every fuzz target of the module, two at a time.
#
#   hack/fuzz.sh [FUZZTIME]   the value for go test -fuzztime (default: 2000x)
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# run_target runs one target. Its argument is a match from git grep: "FILE:func NAME".
run_target() {
  go test -vet=off -run '^$' -fuzz "^${1##*:func }\$" -fuzztime "$FUZZTIME" "./$(dirname "${1%%:*}")"
}
export -f run_target
export FUZZTIME="${1:-2000x}"

git grep -oE '^func Fuzz[A-Za-z0-9_]+' -- '*_test.go' | tr '\n' '\0' |
  xargs -0 -P 2 -I '{}' bash -euo pipefail -c 'run_target "$1"' run_target '{}'
