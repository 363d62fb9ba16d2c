#!/usr/bin/env bash
# Runs tests, and then prints one line for each group that the machine could not run. With STRICT=1,
# those tests fail instead. See internal/testutil/testneed.
#
#   hack/report-left-out.sh COMMAND [ARGUMENT...]
#
# Only a test that is left out reads the report's random path. Go therefore caches the results of all
# other packages, and runs that test as soon as the machine allows it.
set -euo pipefail

report=$(mktemp)
trap 'sort -u "$report"; rm -f "$report"' EXIT
TEST_LEFT_OUT=$report "$@"
