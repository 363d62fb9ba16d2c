#!/usr/bin/env bash
# Runs make targets in order, then prints the result and duration of each.
#
#   hack/run-targets.sh [--keep-going] TARGET...
#
# A target with the prefix + runs in the background, beside the targets that follow it. Its output
# is printed at the end. An earlier target must build the files that concurrent targets share.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

keep_going=false
if [ "${1:-}" = --keep-going ]; then
  keep_going=true
  shift
fi

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

run() {
  local start=$SECONDS result="not run"
  if [ ! -e "$work/failed" ] || $keep_going; then
    echo "=== make $1"
    result=ok
    make --no-print-directory "$1" || { result=FAILED; touch "$work/failed"; }
    echo "=== make $1: $result, $((SECONDS - start)) s"
  fi
  printf '%-22s %-8s %5d s\n' "$1" "$result" $((SECONDS - start)) >>"$work/summary"
}

for target in "$@"; do
  case $target in
    # Without the trap, a background command ignores Ctrl-C.
    +*) (trap - INT QUIT; run "${target#+}") >"$work/$target.log" 2>&1 & ;;
    *) run "$target" ;;
  esac
done
wait

find "$work" -name '*.log' -exec cat {} +
echo
cat "$work/summary"
printf '%-31s %5d s\n' total "$SECONDS"
[ ! -e "$work/failed" ]
