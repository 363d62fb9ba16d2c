#!/usr/bin/env bash
# Runs make targets in order, then prints the failed tests, and the result and duration of each target.
#
#   hack/run-targets.sh [--resume] TARGET...
#
# A target with the prefix + runs in the background, beside the targets that follow it. Its output
# is printed at the end. An earlier target must build the files that concurrent targets share.
# A target with the prefix - is not run, and the summary lists it as left out.
#
# With --resume, the run continues after a failure. It keeps each target's log and results in
# .cache/results/COMMIT, and skips the targets that have passed there.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

resume=false
if [ "${1:-}" = --resume ]; then
  resume=true
  shift
fi

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# is_whole_commit succeeds if a result describes the commit: nothing is changed, and no test is left out.
is_whole_commit() {
  [ "$(git rev-parse HEAD)" = "$commit" ] && [ -z "$(git status --porcelain)${PKGS:-}${ARGS:-}" ]
}

results=$work/results
if $resume; then
  commit=$(git rev-parse HEAD)
  if is_whole_commit; then
    results=.cache/results/$commit
  else
    echo "This run cannot be resumed: commit your changes first, and do not set PKGS or ARGS." >&2
  fi
fi
mkdir -p "$results"

# attempt runs a target, and prints its line of the summary to descriptor 3.
attempt() {
  local start=$SECONDS result="not run"
  if [ ! -e "$work/failed" ] || $resume; then
    echo "=== make $1"
    result=ok
    make --no-print-directory "$1" 3>&- || { result=FAILED; touch "$work/failed"; }
    echo "=== make $1: $result, $((SECONDS - start)) s"
  fi
  printf '%-22s %-8s %5d s\n' "$1" "$result" $((SECONDS - start)) >&3
}

# The summary also lists the earlier attempts, so that a retry does not hide a flaky test.
run() {
  local history=$results/$1.txt
  touch "$history"
  cat "$history" >>"$work/summary"
  if grep -q ' ok ' "$history"; then
    return
  fi
  attempt "$1" 3>"$work/$1.txt" 2>&1 | tee -a "$results/$1.log" "$work/$1.out"
  cat "$work/$1.txt" >>"$work/summary"
  if $resume && is_whole_commit; then
    cat "$work/$1.txt" >>"$history"
  fi
}

for target in "$@"; do
  case $target in
    # Without the trap, a background command ignores Ctrl-C.
    +*) (trap - INT QUIT; run "${target#+}") >"$work/$target.log" 2>&1 & ;;
    -*) printf '%-22s left out: to see what it requires, run make %s\n' "${target#-}" "${target#-}" >>"$work/summary" ;;
    *) run "$target" ;;
  esac
done
wait

find "$work" -name '+*.log' -exec cat {} +
echo
# The servers' logs bury a failure, so repeat the first lines of each.
find "$work" -name '*.out' -exec awk '
  /^ *--- FAIL|^panic: / { left = 12; print; next }
  /^[ \t]/ && left-- > 0 { print substr($0, 1, 300); next }
  { left = 0 }' {} +
cat "$work/summary"
printf '%-31s %5d s\n' total "$SECONDS"
[ ! -e "$work/failed" ]
