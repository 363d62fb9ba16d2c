#!/bin/sh
# Stops the service before the package is removed. Its guests keep running.
set -e
if [ "$1" = remove ] && [ -d /run/systemd/system ]; then
  systemctl stop 'infra-update@*.timer' 'infra-update-resume@*.service'
  systemctl disable --now infra-apiserver.service
fi
