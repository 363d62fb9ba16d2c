#!/usr/bin/env bash
# Derives two images for test/services from DIR/cloud.qcow2. In both, the recipes in examples/ work without a network.
#
#   services-bare.qcow2        has an apt repository on its disk, with the packages of the recipes, of a host and of an upgrade
#   services-installed.qcow2   has the recipes' packages installed, with their units disabled, and boots without cloud-init
#
# Requires root, loop devices and the packages of `hack/packages.sh install qemu`.
#
#   hack/test-service-images.sh DIR
set -euo pipefail
[ "$(id -u)" = 0 ] || { echo "$0 mounts a loop device: run it as root" >&2; exit 1; }
[ -n "${IN_MOUNT_NAMESPACE:-}" ] || IN_MOUNT_NAMESPACE=1 exec unshare --mount "$0" "$@"
dir=$(realpath "$1")
work=$(mktemp -d)
cleanup() {
  if mountpoint -q "$work/root"; then umount -R "$work/root"; fi
  rm -rf --one-file-system "$work"
}
trap cleanup EXIT
chmod 755 "$work"
cd "$work"
export DEBIAN_FRONTEND=noninteractive LC_ALL=C.UTF-8
packages=(postgresql docker.io docker-cli docker-compose)
# A test of containers upgrades these packages, and adds the services that Debian's image also has.
upgraded=(grub-cloud-amd64 grub-pc-bin grub-efi-amd64-bin grub2-common systemd udev)
published=(apparmor cloud-initramfs-growroot libnss-resolve polkitd systemd-resolved systemd-timesyncd unattended-upgrades uuid-runtime)

attach() {
  mount -o loop,offset=$((8192 * 512)) disk root
  mount --bind /dev root/dev
  mount -t proc proc root/proc
}
save() {
  sync --file-system root
  fstrim root || true # it only makes the image smaller
  umount -R root
  qemu-img convert -O qcow2 disk "$dir/$1"
}

mkdir root debs
qemu-img convert -O raw "$dir/cloud.qcow2" disk
truncate -s 4G disk
echo ,+ | sfdisk -q -N 1 disk
loop=$(losetup --find --show --offset $((8192 * 512)) --sizelimit 4000M disk)
resize2fs -f "$loop" || { losetup -d "$loop"; exit 1; }
losetup -d "$loop"
attach

# mmdebstrap unpacks Redis with its libraries. Its apt then downloads the packages that the cloud image lacks.
mmdebstrap --quiet --mode=root --variant=extract --include=redis-server,base-files \
  --extract-hook="APT_CONFIG=\$MMDEBSTRAP_APT_CONFIG apt-get -qq --download-only -o Dir::State::status=$work/root/var/lib/dpkg/status \
    -o Dir::Cache::archives=$work/debs -o APT::Sandbox::User=root --reinstall install ${packages[*]} ${upgraded[*]} ${published[*]} crun docker-buildx" trixie redis

# The packages are stored without compression, which is slow on an emulated machine.
repository=root/opt/packages
mkdir $repository
for deb in debs/*.deb; do
  name=$(dpkg-deb --field "$deb" Package).deb
  dpkg-deb --raw-extract "$deb" unpacked
  dpkg-deb -Znone --build unpacked "$repository/$name" >/dev/null
  rm -r unpacked
  dpkg-deb --field "$deb"
  printf 'Filename: ./%s\nSize: %s\nSHA256: %.64s\n\n' "$name" "$(stat -c %s "$repository/$name")" "$(sha256sum "$repository/$name")"
done >$repository/Packages
echo 'deb [trusted=yes] file:/opt/packages ./' >root/etc/apt/sources.list

# Debian's Redis stands in for the image redis:8. Docker imports it at its first start.
chroot redis /lib64/ld-linux-x86-64.so.2 --list /usr/bin/redis-server | grep -o ' /[^ ]*' | cut -c3- |
  tar -C redis --dereference --hard-dereference -cf root/opt/redis.tar usr/bin/redis-server lib64/ld-linux-x86-64.so.2 -T -
mkdir root/etc/systemd/system/docker.service.d
cat >root/etc/systemd/system/docker.service.d/import.conf <<'END'
[Service]
ExecStartPost=sh -ec 'if [ -e /opt/redis.tar ]; then docker import -c "WORKDIR /data" /opt/redis.tar redis:8; rm /opt/redis.tar; fi'
END

# Debian's initramfs takes a fifth of an emulated boot, but only has to load one module. With random
# addresses, the emulator would translate each program again whenever it starts.
mkdir -p initrd/{bin,dev,root,usr/lib}
cp root/usr/lib/klibc/bin/{sh,insmod,mount,run-init} initrd/bin
cp root/usr/lib/klibc-*.so initrd/usr/lib
xz -dc root/usr/lib/modules/*/kernel/drivers/block/virtio_blk.ko.xz >initrd/disk.ko
install /dev/stdin initrd/init <<'END'
#!/bin/sh -e
insmod /disk.ko
mount -t devtmpfs none /dev
mount -t ext4 /dev/vda1 /root
mount -o move /dev /root/dev
exec run-init /root "$program"
END
mv initrd root/tmp
chroot root sh -ec 'cd /tmp/initrd; find . | cpio --quiet -o -H newc >/boot/initrd; rm -r /tmp/initrd'
cat >root/boot/grub/grub.cfg <<END
linux /boot/$(basename root/boot/vmlinuz-*) program=/sbin/init console=ttyS0 quiet norandmaps mitigations=off no5lvl noxsave init_on_alloc=0 \
  highres=off audit=0 cryptomgr.notests
initrd /boot/initrd
boot
END
chroot root /usr/lib/systemd/systemd-update-done
chroot root systemctl --quiet mask getty.target ssh.service sshd-keygen.service ufw.service grub-common.service {e2scrub_all,fstrim,dpkg-db-backup}.timer
save services-bare.qcow2

attach
printf '#!/bin/sh\nexit 101\n' | install /dev/stdin root/usr/sbin/policy-rc.d
chroot root apt-get -qq update
chroot root apt-get -qq -o Dpkg::Options::=--force-unsafe-io install --no-install-recommends "${packages[@]}" >/dev/null
# The installation avoids a port that is in use on this machine.
chroot root pg_conftool set port 5432
chroot root systemctl --quiet disable postgresql.service docker.service docker.socket containerd.service
rm root/usr/sbin/policy-rc.d
find $repository -name "*.deb" ! -name docker-buildx.deb -delete # The first build of a project installs that one.

# cloud-init and udev's first scan take most of the remaining boot. Instead, this script configures the
# network and runs the commands with which the host's seed installs the agent.
install /dev/stdin root/sbin/fast-init <<'END'
#!/bin/sh -e
export PATH=/usr/sbin:/usr/bin
modprobe -a virtio_net virtio_rng vfat
ip link set eth0 up
ip address add 192.168.127.2/24 dev eth0
ip route add default via 192.168.127.1
mount -o ro -t vfat /dev/vdb1 /mnt
commands=$(sed -n '/^  for mode/,$d; s,/dev/disk/by-id/virtio-seed-part1,/dev/vdb1,; s/^  //p' /mnt/user-data)
umount /mnt
sh -c "$commands"
exec /sbin/init
END
sed -i s,/sbin/init,/sbin/fast-init, root/boot/grub/grub.cfg
ln -s ../infra-guest.service root/etc/systemd/system/multi-user.target.wants
rm root/usr/bin/cloud-init root/usr/lib/systemd/system-generators/{cloud-init-generator,netplan,systemd-*}
# With an init script, `systemctl enable` reloads systemd three times. A user session slows each login down.
rm root/etc/init.d/*
sed -i '/pam_systemd\|pam_motd/d' root/etc/pam.d/*
chroot root systemctl --quiet mask systemd-udev-trigger.service systemd-networkd{.service,.socket,-wait-online.service} systemd-remount-fs.service
save services-installed.qcow2
