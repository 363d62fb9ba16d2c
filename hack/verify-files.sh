#!/usr/bin/env bash
# Checks that Go files are formatted, that handwritten Go files have at most 500 lines, that scripts
# are valid and executable, and that links in Markdown files point to existing files.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

MAX_LINES=500
failed=0
report() {
  echo "$1" >&2
  failed=1
}

mapfile -t go_files < <(git ls-files '*.go')
unformatted=$(gofmt -l "${go_files[@]}")
[ -z "$unformatted" ] || report "not formatted (gofmt -w):"$'\n'"$unformatted"

for file in "${go_files[@]}"; do
  [ "$(wc -l < "$file")" -le "$MAX_LINES" ] || grep -qm1 '^// Code generated .* DO NOT EDIT\.$' "$file" ||
    report "$file has more than $MAX_LINES lines: split it"
done

mapfile -t scripts < <(git ls-files '*.sh' .ci/run)
for script in "${scripts[@]}"; do
  bash -n "$script" || report "$script has a syntax error"
  [ -x "$script" ] || report "$script is not executable: run chmod +x"
done

mapfile -t documents < <(git ls-files '*.md')
for document in "${documents[@]}"; do
  while read -r target; do
    [ -e "$(dirname "$document")/${target%%#*}" ] || report "$document links to $target, which does not exist"
  done < <(grep -oE '\]\([^)]+\)' "$document" | sed -E 's/^\]\((.*)\)$/\1/' | grep -vE '^(https?:|#)' || true)
done

exit "$failed"
