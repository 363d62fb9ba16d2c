#!/usr/bin/env bash
# Copies xterm.js and its licenses into the directory that the console embeds. The lockfile pins the
# versions and checksums, so every checkout gets the same bytes. npm receives the arguments.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../internal/console/web"

command -v npm >/dev/null || { echo "npm is not on the PATH: install Node 20 or later with npm" >&2; exit 1; }
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# A separate installation leaves out the linters, and does not disturb node_modules.
cp package.json package-lock.json "$work"
(cd "$work" && npm ci --omit=dev --prefer-offline --ignore-scripts --no-audit --no-fund --loglevel=error "$@" >/dev/null)

from=$work/node_modules/@xterm to=static/terminal/xterm
rm -rf "$to"
mkdir "$to"
cp "$from/xterm/lib/xterm.js" "$from/xterm/css/xterm.css" "$from/addon-fit/lib/addon-fit.js" "$from/addon-unicode11/lib/addon-unicode11.js" "$to"
# make checks the last file.
for package in xterm addon-fit addon-unicode11; do
  printf '@xterm/%s\n\n%s\n\n' "$package" "$(<"$from/$package/LICENSE")"
done >"$to/LICENSE.xterm"
