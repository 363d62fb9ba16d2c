#!/usr/bin/env bash
# Finds the Debian packages that test suites require and this machine lacks.
#
#   hack/packages.sh check SUITE...     names them, and fails if there are any
#   hack/packages.sh install SUITE...   installs them; requires root
set -euo pipefail

usage() {
  echo "usage: $0 check|install SUITE... (suites: test postgres e2e console gate race webapps tools qemu standalone relay node windows all)" >&2
  exit 2
}
[[ "$*" =~ ^(check|install)( (test|postgres|e2e|console|gate|race|webapps|tools|qemu|standalone|relay|node|windows|all))+$ ]] || usage
action=$1
shift
wanted=$*
wanted=${wanted//gate/test postgres e2e console}

# found reports whether any argument is a program on the PATH or an existing absolute path.
found() {
  local name
  for name in "$@"; do
    if command -v "$name" >/dev/null || [[ $name = /* && -e $name ]]; then return 0; fi
  done
  return 1
}

# Each row has a package, the suites that require it, and the files that show that it is installed.
missing=()
while read -r package suites files; do
  for suite in $wanted; do
    # shellcheck disable=SC2086 # the files are a list of patterns
    if [[ ",all,$suites," = *",$suite,"* ]] && ! found $files; then
      missing+=("$package")
      break
    fi
  done
done <<'END'
openssh-client               test,postgres,race,e2e,qemu,node  ssh
restic                       test,race                         restic
sqlite3                      test,race                         sqlite3
curl                         test,standalone                   curl
procps                       test,race                         pkill
jq                           test                              jq
rsync                        tools                             rsync
ansible-core                 tools                             ansible-playbook
postgresql                   postgres,race,qemu                initdb /usr/lib/postgresql/*/bin/initdb
pgbouncer                    postgres,race                     pgbouncer /usr/sbin/pgbouncer
qemu-utils                   qemu,node                         qemu-img
gcc                          race,node                         gcc
qemu-system-x86              qemu,node                         qemu-system-x86_64
e2fsprogs                    qemu,node                         mke2fs /sbin/mke2fs
ovmf                         qemu                              /usr/share/OVMF
crun                         qemu                              crun
docker-registry              qemu                              docker-registry
shellcheck                   e2e                               shellcheck
openssh-server               test,standalone,relay             /usr/sbin/sshd
chromium                     console,standalone                chromium
caddy                        standalone,webapps                caddy
pebble                       standalone                        pebble
containernetworking-plugins  node                              /usr/lib/cni/bridge
iptables                     standalone,node                   iptables
ipset                        node                              ipset
conntrack                    node                              conntrack
busybox-static               console,e2e,node,qemu             busybox
iproute2                     standalone,node                   ip
openssl                      e2e,node                          openssl
mmdebstrap                   qemu,node,windows                 mmdebstrap
libcap2-bin                  node                              setcap
fdisk                        qemu,node                         sfdisk
dosfstools                   qemu,node                         mkfs.vfat
mtools                       qemu,node                         mcopy
syslinux                     node                              syslinux
syslinux-common              node                              /usr/lib/syslinux/mbr/mbr.bin
pkg-config                   node                              pkg-config
libseccomp-dev               node                              /usr/include/seccomp.h
END

[ ${#missing[@]} -gt 0 ] || exit 0
if [ "$action" = check ]; then
  echo "These tests require Debian packages that are not installed: ${missing[*]}" >&2
  echo "To install them, run as root: hack/packages.sh install $*" >&2
  exit 1
fi
apt-get update --quiet
# These packages start a service on a public port, which the tests do not use. Mask it during the installation.
services=()
for package in caddy docker-registry; do
  if [[ " ${missing[*]} " = *" $package "* && -d /run/systemd/system ]]; then services+=("$package.service"); fi
done
if [ ${#services[@]} -gt 0 ]; then
  systemctl mask --runtime "${services[@]}"
  trap 'systemctl unmask --runtime "${services[@]}"; systemctl disable "${services[@]}"' EXIT
fi
DEBIAN_FRONTEND=noninteractive apt-get install --quiet --yes --no-install-recommends "${missing[@]}"
