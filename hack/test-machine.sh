#!/usr/bin/env bash
# Builds a minimal test machine for infra-vm: Debian's cloud kernel, and an initrd with busybox and
# the drivers that the guest agent loads. The packages are downloaded but not installed.
#
#   hack/test-machine.sh DIR    creates DIR/vmlinuz and DIR/initrd
set -euo pipefail
out=$(realpath -m "$1")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
chmod 755 "$work"
cd "$work"

apt-cache show linux-image-cloud-amd64 >/dev/null 2>&1 || apt-get update -qq
kernel=$(apt-cache depends linux-image-cloud-amd64 | sed -n 's/.*Depends: \(linux-image-[0-9].*\)/\1/p' | head -1)
apt-get download -qq "$kernel" busybox-static
for package in *.deb; do dpkg-deb -x "$package" files; done
version=${kernel#linux-image-}
busybox=$(find "$PWD/files" -path '*bin/busybox' -type f | head -1)

mkdir -p root/{bin,sbin,etc,root}
cp "$busybox" root/bin/busybox
for name in sh cat df echo free head hostname id ls mount nc nslookup ps sleep sync test true uname wget; do ln -s busybox "root/bin/$name"; done
ln -s ../bin/busybox root/sbin/modprobe
# Copy each driver with the dependencies that depmod lists.
"$busybox" depmod -b files "$version"
modules=files/lib/modules/$version
for driver in virtio_pci virtio_blk virtio_net virtio_console virtio-rng isofs; do
  for module in $(grep "/$driver\.ko" "$modules/modules.dep" | head -1 | tr -d :); do
    install -D -m 644 "$modules/$module" "root/lib/modules/$version/$module"
  done
done
"$busybox" depmod -b root "$version"

mkdir -p "$out"
(cd root && find . | "$busybox" cpio -o -H newc 2>/dev/null) >"$out/initrd.new"
install -m 644 "files/boot/vmlinuz-$version" "$out/vmlinuz"
mv "$out/initrd.new" "$out/initrd"
