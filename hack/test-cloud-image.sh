#!/usr/bin/env bash
# Builds a cloud image for tests that resembles Debian's own: Debian 13 with GRUB, systemd, cloud-init,
# netplan and OpenSSH. It has no apt sources and no nameserver, so it connects only to a test's mocks.
# Requires root, loop devices and the packages of `hack/packages.sh install qemu`.
#
#   hack/test-cloud-image.sh FILE.qcow2 [DIR]    also copies the root file system to DIR
set -euo pipefail
[ "$(id -u)" = 0 ] || { echo "$0 mounts a loop device: run it as root" >&2; exit 1; }
# In a mount namespace of its own, the script cannot leave mounts behind.
[ -n "${IN_MOUNT_NAMESPACE:-}" ] || IN_MOUNT_NAMESPACE=1 exec unshare --mount "$0" "$@"
out=$(realpath -m "$1")
copy=${2:+$(realpath -m "$2")}
mkdir -p "$(dirname "$out")" ${copy:+"$copy"}
work=$(mktemp -d)
loop=
cleanup() {
  if mountpoint -q "$work/root"; then umount -R "$work/root"; fi
  if [ -n "$loop" ]; then losetup -d "$loop"; fi
  rm -rf --one-file-system "$work"
}
trap cleanup EXIT
chmod 755 "$work"
cd "$work"

# As in Debian's images, the root partition is the first by number and the last on the disk.
truncate -s 2G disk
sfdisk -q disk <<'END'
label: gpt
disk14: start=2048, size=6144, type=21686148-6449-6E6F-744E-656564454649
disk1: start=8192, type=linux
END
loop=$(losetup --find --show --partscan disk)
[ -e "${loop}p1" ] || partx --add "$loop"
mke2fs -q -t ext4 -L root "${loop}p1"
mkdir root
mount "${loop}p1" root

packages=(
  linux-image-cloud-amd64 zstd grub-cloud-amd64 systemd-sysv udev dbus dbus-user-session libpam-systemd libnss-myhostname
  cloud-init cloud-guest-utils e2fsprogs netplan.io ifupdown iproute2 openssh-server sudo ufw nftables
  curl ca-certificates gpg procps tzdata dosfstools iputils-ping linux-sysctl-defaults netbase
)
mmdebstrap --quiet --mode=root --variant=apt --include="${packages[*]}" \
  --dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-exclude=/usr/share/man/*' --dpkgopt='path-exclude=/usr/share/locale/*' \
  trixie root

echo 'LABEL=root / ext4 defaults 0 1' >root/etc/fstab
echo localhost >root/etc/hostname
echo '127.0.0.1 localhost' >root/etc/hosts
echo LANG=C.UTF-8 >root/etc/locale.conf
truncate -s 0 root/etc/{resolv.conf,machine-id,apt/sources.list}
rm -f root/etc/ssh/ssh_host_*
# Generating RSA keys is slow on an emulated machine. ifupdown is installed, but only tests start it.
cat >root/etc/cloud/cloud.cfg.d/99-test.cfg <<'END'
datasource_list: [NoCloud, None]
ssh_genkeytypes: [ed25519]
apt: {preserve_sources_list: true}
system_info:
  network:
    renderers: [netplan]
END

mount --bind /dev root/dev
mount -t proc proc root/proc
mount -t sysfs -o ro sysfs root/sys
chroot root systemctl --quiet enable systemd-networkd.service
chroot root systemctl --quiet mask networking.service apt-daily.timer apt-daily-upgrade.timer e2scrub_reap.service
chroot root grub-install --target=i386-pc "$loop"
chroot root update-grub
sed -i 's,root=/dev/loop[^ ]*,root=LABEL=root,' root/boot/grub/grub.cfg
# As in Debian's image, this flag makes each upgrade of GRUB install it on the disk.
touch root/etc/grub.d/enable_cloud
umount root/{dev,proc,sys}
if [ -n "$copy" ]; then cp -aT root "$copy"; fi
fstrim root || true # it only makes the image smaller
umount root

qemu-img convert -O qcow2 disk "$out"
