#!/usr/bin/env bash
# Builds a minimal test disk for KubeVirt guests. It contains the output of hack/test-machine.sh,
# a boot loader, and scripts that replace cloud-init and systemd.
#
#   test/node/disk.sh DIR    creates DIR/disk.qcow2 from DIR/vmlinuz and DIR/initrd
#
# To install the required Debian packages, run hack/packages.sh install node.
set -euo pipefail
dir=$(realpath "$1")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

mkdir -p root/{dev,proc,sys,tmp,run,mnt}
(cd root && busybox cpio -i --quiet <"$dir/initrd")
cat >root/init <<'END'
#!/bin/busybox sh
busybox mount -t devtmpfs dev /dev
busybox mount -t proc proc /proc
for driver in virtio_pci virtio_blk; do busybox modprobe $driver; done
until busybox mount /dev/vda2 /mnt; do busybox sleep 0.1; done
exec busybox switch_root /mnt /sbin/init
END
cat >root/sbin/init <<'END'
#!/bin/busybox sh
# Replaces cloud-init: configures the network and runs the bootcmd from the cidata disk.
export PATH=/usr/local/sbin:/usr/bin:/sbin:/bin:/applets
busybox mkdir -p /applets
/bin/busybox --install -s /applets
for what in devtmpfs:/dev proc:/proc sysfs:/sys tmpfs:/run tmpfs:/tmp devpts:/dev/pts; do
  mkdir -p ${what#*:}
  mount -t ${what%:*} none ${what#*:}
done
for driver in virtio_net virtio-rng isofs; do modprobe $driver; done
mkdir -p /dev/disk/by-id
for disk in /sys/block/vd*; do ln -s /dev/${disk##*/} /dev/disk/by-id/virtio-$(cat $disk/serial); done
ip link set lo up
ip link set eth0 up
udhcpc -q -n -i eth0 -s /sbin/dhcp
mount -o ro $(findfs LABEL=cidata) /mnt
sed '1,/^- |$/d; s/^  //' /mnt/user-data >/run/bootcmd
hostname $(sed -n 's/.*"local-hostname":"\([^"]*\).*/\1/p' /mnt/meta-data)
umount /mnt
sh -x /run/bootcmd
while :; do sleep 1d; done
END
cat >root/sbin/dhcp <<'END'
#!/bin/busybox sh
[ "$1" = bound ] || exit 0
ip address add $ip/$mask dev eth0
ip route add default via $router dev eth0
for address in $dns; do echo nameserver $address; done >/etc/resolv.conf
END
cat >root/sbin/systemctl <<'END'
#!/bin/busybox sh
# Replaces systemd: starts the only service, and powers off or reboots the machine.
case $1 in
enable) $(sed -n 's/^ExecStart=//p' /etc/systemd/system/infra-guest.service) & ;;
poweroff) sync; busybox poweroff -f ;;
reboot) sync; busybox reboot -f ;;
esac
END
cat >root/sbin/install <<'END'
#!/bin/busybox sh
[ "$1" = -m ] && cp "$3" "$4" && chmod "$2" "$4"
END
mkdir -p root/etc/systemd/system root/usr/{bin,local/sbin}
echo root:x:0:0:root:/root:/bin/sh >root/etc/passwd
echo root:x:0: >root/etc/group
chmod 755 root/init root/sbin/{init,dhcp,install,systemctl}

truncate -s 32M boot.img
truncate -s 64M root.img
(cd root && find . | busybox cpio -o -H newc 2>/dev/null | gzip -1) >initrd
printf 'DEFAULT linux\nLABEL linux\nLINUX vmlinuz\nINITRD initrd\nAPPEND console=ttyS0 quiet\n' >syslinux.cfg
mkfs.vfat boot.img >/dev/null
mcopy -i boot.img "$dir/vmlinuz" ::vmlinuz
mcopy -i boot.img initrd syslinux.cfg ::
syslinux --install boot.img
mke2fs -q -F -t ext4 -d root root.img
truncate -s 97M disk
printf 'start=2048, size=65536, type=c, bootable\nstart=67584, type=83\n' | sfdisk -q disk
dd if=/usr/lib/syslinux/mbr/mbr.bin of=disk conv=notrunc bs=440 count=1 status=none
dd if=boot.img of=disk bs=1M seek=1 conv=notrunc,sparse status=none
dd if=root.img of=disk bs=1M seek=33 conv=notrunc,sparse status=none
qemu-img convert -c -O qcow2 disk "$dir/disk.qcow2"
