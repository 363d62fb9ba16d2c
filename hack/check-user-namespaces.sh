#!/usr/bin/env bash
# Fails and prints a remedy if you cannot create the namespaces that local guests run in.
#
#   hack/check-user-namespaces.sh [--all-users]
#
# With --all-users, a restriction that exempts root is also an error for root. The tests require
# this, because they also start a guest as an ordinary user.
set -euo pipefail

fail() {
  printf '%s\n' "$@" >&2
  exit 1
}

# check_sysctl NAME BLOCKING_VALUE WORKING_VALUE CAUSE
check_sysctl() {
  [ "$(cat "/proc/sys/${1//.//}" 2>/dev/null)" != "$2" ] ||
    fail "Local guests cannot start, because $4." \
      "To allow user namespaces for all programs until the next reboot, run:" "  sudo sysctl -w $1=$3"
}

[ "$(uname -s)" = Linux ] ||
  fail "Local guests require Linux. To start the dev server without guests, run: make run ARGS=--guests="

check_sysctl user.max_user_namespaces 0 15000 "user namespaces are disabled"
if [ "$EUID" != 0 ] || [ "${1:-}" = --all-users ]; then
  check_sysctl kernel.apparmor_restrict_unprivileged_userns 1 0 "AppArmor restricts user namespaces (the default since Ubuntu 24.04)"
  check_sysctl kernel.unprivileged_userns_clone 0 1 "only root may create user namespaces"
fi

if command -v unshare >/dev/null && ! error=$(unshare --map-root-user --mount --pid --fork --mount-proc true 2>&1); then
  fail "Local guests cannot start, because user namespaces are blocked ($error)." \
    "If this is a container, run the command on the host, or start the container with --privileged."
fi
