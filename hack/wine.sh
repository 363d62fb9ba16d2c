#!/usr/bin/env bash
# Runs Windows builds of tests under Debian 13's Wine 10, because Go's programs do not start under Debian 12's Wine 8.
# Requires root on amd64, and the packages of `hack/packages.sh install windows`.
#
#   hack/wine.sh install DIR                   creates a root file system with Wine in a new directory
#   hack/wine.sh run DIR PROGRAM [ARG...]      runs a program in the current directory, which must be in the checkout
#
# The program can only read the checkout, and has no network. Run one program at a time.
set -euo pipefail
[[ ${1:-} = install && $# = 2 || ${1:-} = run && $# -ge 3 ]] || { echo "usage: $0 install DIR | run DIR PROGRAM [ARG...]" >&2; exit 2; }
[ "$(id -u)" = 0 ] || { echo "$0 uses chroot: run it as root" >&2; exit 1; }
checkout=$(realpath "$(dirname "${BASH_SOURCE[0]}")/..")
root=$(realpath -m "$2")

# enter runs a command in the root file system. The namespaces take its mounts and Wine's server with them when it ends.
enter() {
  # shellcheck disable=SC2016 # the inner shell expands the variables
  unshare --mount --net --pid --kill-child sh -ec '
    root=$1 checkout=$2
    shift 2
    mount --bind /dev "$root/dev"
    mount --bind -o ro "$checkout" "$root/src"
    mount -t proc proc "$root/proc"
    mount -t tmpfs tmpfs "$root/tmp"
    chroot "$root" /usr/bin/env -i PATH=/usr/lib/wine:/usr/bin LANG=C.UTF-8 HOME=/root \
      WINEDEBUG=-all WINEDLLOVERRIDES=mscoree,mshtml,winedbg.exe= "$@"' sh "$root" "$checkout" "$@"
}

if [ "$1" = run ]; then
  cp "$3" "$root/test.exe"
  enter env --chdir="/src/$(realpath --relative-to="$checkout" .)" wine64 /test.exe "${@:4}" 2>&1 |
    sed --unbuffered '/^Wine cannot find the FreeType/,+3d'
  exit
fi

# Wine's packages are only unpacked, because console programs need none of their libraries for graphics and sound.
# Do not add FreeType to silence its warning: with it, wineboot starts processes until it runs out of files.
mkdir -p "$(dirname "$root")"
# shellcheck disable=SC2016 # mmdebstrap's shell expands the variables
mmdebstrap --quiet --mode=root --variant=extract --include=base-files,dash,coreutils,libc-bin,libunwind8,libz-mingw-w64 \
  --extract-hook='cd "$1" && APT_CONFIG=$MMDEBSTRAP_APT_CONFIG apt-get download -qq -o APT::Sandbox::User=root wine wine64 libwine' trixie "$root"
for package in "$root"/*.deb; do dpkg-deb --extract "$package" "$root"; done
dpkg-deb --control "$root"/libwine_*.deb "$root/libwine"
rm "$root"/*.deb
mkdir "$root/src"
echo "127.0.0.1 localhost $HOSTNAME" >"$root/etc/hosts"
enter /libwine/postinst configure
# Wine reports every missing library, so its output matters only after a failure.
output=$(enter sh -ec 'wine64 wineboot --init; wineserver --wait' 2>&1) || { echo "$output" >&2; exit 1; }
