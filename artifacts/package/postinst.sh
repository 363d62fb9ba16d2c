#!/bin/sh
# Restarts a running service after an upgrade. Its guests keep running.
set -e
[ "$1" = configure ] || exit 0
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload
  systemctl try-restart infra-apiserver.service || echo "infra-apiserver did not restart: see journalctl -u infra-apiserver" >&2
fi
if [ ! -e /etc/infra-apiserver/standalone.yaml ]; then
  echo "To set up the service, see: infra-apiserver standalone setup --help"
fi
