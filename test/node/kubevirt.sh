#!/usr/bin/env bash
# Builds bin/kubevirt, from which run.sh installs KubeVirt if NODE_KUBEVIRT=1 is set:
#
#   image             the file system of one image for all components. It contains the KubeVirt
#                     version that test/node/kubevirt pins, and Debian's libvirt and QEMU.
#   definition.yaml   the KubeVirt CustomResourceDefinition and the operator's RBAC rules
#
# Requires root and the Debian packages gcc, libcap2-bin and mmdebstrap.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/kubevirt"
out=$(realpath -m ../../../bin/kubevirt) image=$out/image
rm -rf "$out"
mkdir -p "$out"

mmdebstrap --quiet --variant=extract trixie "$image" \
  --include=bash,busybox-static,libvirt-daemon,libvirt-daemon-driver-qemu,nftables,qemu-system-x86,qemu-utils,xorriso
rm -rf "$image"/{usr/bin/qemu-system-{i386,x86_64-microvm},usr/share/{doc,locale,man},var/run}
ln -s ../run "$image/var/run"
for name in ln sh sysctl; do ln -s busybox "$image/usr/bin/$name"; done
ln -s ../sbin/nft "$image/usr/bin/"
echo qemu:x:107:107::/:/bin/sh >"$image/etc/passwd"
echo qemu:x:107: >"$image/etc/group"

CGO_ENABLED=1 go build -tags libvirt_dlopen -ldflags '-s -w' -o "$image/usr/bin/" tool
setcap cap_net_bind_service+ep "$image/usr/bin/virt-launcher-monitor"
source=$(go list -m -f '{{.Dir}}' kubevirt.io/kubevirt)
gcc -static -O2 -s -o "$image/usr/bin/container-disk" "$source/cmd/container-disk-v2alpha/main.c"
install -m 644 "$source"/cmd/virt-launcher/{qemu,virtqemud}.conf "$image/etc/libvirt/"
sed 's/{{.Namespace}}/kubevirt/' "$source"/manifests/generated/{kv-resource.yaml,rbac-operator.authorization.k8s.yaml.in} >"$out/definition.yaml"

# Debian's libvirt has one daemon for all hypervisors, and its socket has a different name.
mv "$image/usr/sbin/libvirtd" "$image/usr/lib/libvirt/virtqemud"
cat >"$image/usr/sbin/virtqemud" <<'EOF'
#!/bin/sh
ln -sf libvirt-sock /run/libvirt/virtqemud-sock
exec /usr/lib/libvirt/virtqemud "$@"
EOF
# Give virt-handler fixed node capabilities, because libvirt cannot detect them if /dev/kvm is broken.
cat >"$image/usr/bin/node-labeller.sh" <<'EOF'
#!/bin/sh
cd /var/lib/kubevirt-node-labeller
echo '<cpu/>' >supported_features.xml
echo '<domainCapabilities><cpu><mode name="host-model"><vendor>any</vendor><model>any</model></mode></cpu></domainCapabilities>' >virsh_domcapabilities.xml
echo '<capabilities><host><cpu/><topology><cells/></topology></host><guest><arch name="x86_64"><machine>q35</machine></arch></guest></capabilities>' >capabilities.xml
EOF
chmod 755 "$image/usr/sbin/virtqemud" "$image/usr/bin/node-labeller.sh"
