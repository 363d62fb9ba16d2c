#!/usr/bin/env bash
# Runs make targets with instrumented tests and programs, and reports their combined coverage.
#
#   hack/coverage.sh TARGET...
set -euo pipefail

# go test runs each test binary through this branch. It would otherwise give the binary a temporary
# directory, and discard the coverage of the programs that the tests start.
if [ "$1" = --exec ]; then
  shift
  GOCOVERDIR=$COVERAGE_DATA exec "$@" -test.gocoverdir="$COVERAGE_DATA"
fi

cd "$(dirname "${BASH_SOURCE[0]}")/.."
out=.cache/coverage module=$(go list -m)
export COVERAGE_DATA=$PWD/$out/data
rm -rf "$out"
mkdir -p "$COVERAGE_DATA"

# An instrumented program prints a warning in ordinary use.
trap 'make --silent build' EXIT
status=0
make --no-print-directory --keep-going UNCACHED=1 COVER_BUILD=-cover COVER_TEST="-coverpkg=./... -exec '$PWD/hack/coverage.sh --exec'" "$@" || status=$?

go tool covdata textfmt -i "$COVERAGE_DATA" -o "$out/all.txt"
grep -vE "^$module/(test|hack|pkg/generated|internal/testutil|internal/atproto/socialweb)/|/zz_generated" "$out/all.txt" >"$out/profile.txt"
go tool cover -html "$out/profile.txt" -o "$out/index.html"
go tool cover -func "$out/profile.txt" -o "$out/functions.txt"
echo "The tests ran $(awk 'END {print $NF}' "$out/functions.txt") of the statements. See $out/index.html and $out/functions.txt."
exit $status
