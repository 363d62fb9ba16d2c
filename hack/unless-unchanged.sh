#!/usr/bin/env bash
# Runs a check, unless it has passed with the same inputs. With UNCACHED=1, it always runs the check.
#
#   hack/unless-unchanged.sh NAME 'PATH...' COMMAND [ARGUMENT...]
#
# The inputs are the Go toolchain, the command, and the files below the paths that Git does not ignore.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
stamp=.cache/passed/$1
read -ra paths <<<"$2"
shift 2

digest() {
  {
    go version
    echo "$@"
    # A tracked file can be deleted, which the error message then records.
    git ls-files -z --cached --others --exclude-standard -- "${paths[@]}" | xargs -0 sha256sum 2>&1 || true
  } | sha256sum
}

before=$(digest "$@")
if [ -z "${UNCACHED:-}" ] && [ -e "$stamp" ] && [ "$(<"$stamp")" = "$before" ]; then
  echo "$* (cached)"
  exit
fi
rm -f "$stamp"
"$@"
mkdir -p "${stamp%/*}"
echo "$before" >"$stamp"
