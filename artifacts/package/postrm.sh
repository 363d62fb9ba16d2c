#!/bin/sh
# Even a purge keeps the data, because it can contain other people's disks.
set -e
[ "$1" = remove ] || [ "$1" = purge ] || exit 0
if [ -d /run/systemd/system ]; then systemctl daemon-reload; fi
if [ -e /etc/infra-apiserver/standalone.yaml ]; then
  echo "The configuration in /etc/infra-apiserver, its data directory and any running guests were kept."
fi
