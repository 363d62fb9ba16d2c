#!/usr/bin/env bash
# Builds a typical cloud image for tests: Debian with systemd and cloud-init. Requires root and the
# Debian packages mmdebstrap, fdisk, dosfstools, mtools, syslinux and qemu-utils.
#
#   hack/test-cloud-image.sh FILE.qcow2
set -euo pipefail
out=$(realpath -m "$1")
work=$(mktemp -d)
trap 'mountpoint -q "$work/root" && umount "$work/root"; rm -rf "$work"' EXIT
cd "$work"

mmdebstrap --quiet --variant=minbase --include=linux-image-cloud-amd64,systemd-sysv,udev,dbus,cloud-init,iproute2,ifupdown,netplan.io,cloud-guest-utils,e2fsprogs \
  bookworm root.tar
# The boot loader and the kernel use a separate file system, so that syslinux does not have to
# write to a mounted disk.
truncate -s 80M boot.img
mkfs.vfat -F 32 boot.img >/dev/null
truncate -s 1700M root.img
mke2fs -q -F -t ext4 -L root root.img
mkdir root
mount -o loop root.img root
tar -C root -xf root.tar
echo 'LABEL=root / ext4 defaults 0 1' >root/etc/fstab
printf 'DEFAULT linux\nLABEL linux\nLINUX vmlinuz\nINITRD initrd\nAPPEND root=LABEL=root ro console=ttyS0\n' >syslinux.cfg
mcopy -i boot.img root/boot/vmlinuz-* ::vmlinuz
mcopy -i boot.img root/boot/initrd.img-* ::initrd
mcopy -i boot.img syslinux.cfg ::syslinux.cfg
umount root
syslinux --install boot.img

truncate -s 1800M disk
printf 'start=2048, size=163840, type=c, bootable\nstart=165888, type=83\n' | sfdisk -q disk
dd if=/usr/lib/syslinux/mbr/mbr.bin of=disk conv=notrunc bs=440 count=1 status=none
dd if=boot.img of=disk bs=1M seek=1 conv=notrunc,sparse status=none
dd if=root.img of=disk bs=1M seek=81 conv=notrunc,sparse status=none
mkdir -p "$(dirname "$out")"
qemu-img convert -O qcow2 disk "$out"
