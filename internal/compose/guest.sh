#!/bin/sh
# data.prepare installs this file as infra-compose, and so does a guest of an earlier release when it receives the
# archive. The runner then replaces it with a link to itself.
runner=/var/lib/infra-guest/runner/infra-guest
[ ! -x $runner ] || exec $runner compose "$@"
echo "The controller has not installed the project's runner: upgrade infra-apiserver and infra-controller." >&2
[ "$1" = apply ] || exit 1
# The guest keeps its earlier script. That script refuses an unknown revision, and keeps the last project running.
install /srv/compose/.state/active/guest.sh "$0.new" && mv "$0.new" "$0" && exec "$0" apply unknown
