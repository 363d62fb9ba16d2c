#!/usr/bin/env bash
# Runs the fuzz targets of packages, two at a time.
#
#   hack/fuzz.sh FUZZTIME PACKAGE...   FUZZTIME is the value for go test -fuzztime
#
# `go test -fuzz` would instrument every dependency, and therefore compile Kubernetes again. This script
# instruments only the module's own packages, and starts the test binaries as that command does.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
export FUZZTIME=$1 WORK=$PWD/.cache/fuzz
shift

# Each target has three elements: its package, its directory and its name.
targets=()
while read -r package dir; do
  while read -r name; do
    targets+=("$package" "$dir" "$name")
  done < <(grep -ohsE '^func Fuzz\w+' "$dir"/*_test.go | cut -d ' ' -f 2)
done < <(go list -f '{{.ImportPath}} {{.Dir}}' "$@")
[ ${#targets[@]} -gt 0 ] || { echo "There is no fuzz target in $*." >&2; exit 1; }

module=$(go list -m)
for ((i = 0; i < ${#targets[@]}; i += 3)); do
  go test -c -vet=off -ldflags='-s -w' -gcflags="$module/...=-d=libfuzzer" -gcflags="$module/pkg/generated/...=" \
    -o "$WORK/${targets[i]}/test" "${targets[i]}"
done

run_target() {
  local package=$1 dir=$2 name=$3 output
  cd "$dir"
  # By default, the fuzzer would spend up to a minute on shrinking each input that reaches new code.
  if output=$("$WORK/$package/test" -test.run='^$' -test.fuzz="^$name\$" -test.fuzztime="$FUZZTIME" -test.fuzzminimizetime=100x \
    -test.parallel=1 -test.fuzzcachedir="$(go env GOCACHE)/fuzz/$package" 2>&1) &&
    grep -q 'new interesting' <<<"$output"; then # Without instrumentation, the fuzzer reports no coverage.
    printf 'ok  \t%s %s\t%s\n' "$package" "$name" "$(grep 'new interesting' <<<"$output" | tail -n 1)"
  else
    printf '%s\nFAIL\t%s %s\n' "$output" "$package" "$name"
    return 1
  fi
}
export -f run_target
printf '%s\0' "${targets[@]}" | xargs -0 -n 3 -P 2 bash -euo pipefail -c 'run_target "$@"' run_target
