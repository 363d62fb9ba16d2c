#!/usr/bin/env bash
# Names what `make release` requires and this machine lacks, before anything is built.
set -euo pipefail

missing=()
[[ $OSTYPE = linux* ]] || missing+=(Linux)
for program in go git npm gzip; do
  command -v "$program" >/dev/null || missing+=("$program")
done
for program in tar sed install realpath sha256sum; do
  # The coreutils of Ubuntu 25.10 are a compatible rewrite.
  [[ $("$program" --version 2>/dev/null) =~ GNU|uutils ]] || missing+=("GNU $program")
done

[ ${#missing[@]} -gt 0 ] || exit 0
list=$(printf '%s, ' "${missing[@]}")
echo "make release requires these, which this machine lacks: ${list%, }." >&2
echo "Install them, or build the release on your server or in a Linux container." >&2
exit 1
