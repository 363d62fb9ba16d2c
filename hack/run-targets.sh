#!/usr/bin/env bash
# Runs make targets in order, then prints the result and duration of each.
#
#   hack/run-targets.sh [--keep-going] TARGET...
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

keep_going=false
if [ "${1:-}" = --keep-going ]; then
  keep_going=true
  shift
fi

status=0 summary=()
for target in "$@"; do
  start=$SECONDS result="not run"
  if [ "$status" = 0 ] || $keep_going; then
    echo "=== make $target"
    result=ok
    make --no-print-directory "$target" || result=FAILED status=1
    echo "=== make $target: $result, $((SECONDS - start)) s"
  fi
  summary+=("$target" "$result" $((SECONDS - start)))
done

echo
printf '%-20s %-8s %5d s\n' "${summary[@]}" total "" "$SECONDS"
exit "$status"
