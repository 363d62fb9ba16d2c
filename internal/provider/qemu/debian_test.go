//go:build e2e

package qemu_test

import (
	"net/netip"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/api/resource"

	"socialweb.computer/infra-apiserver/internal/provider/machinehost"
	"socialweb.computer/infra-apiserver/internal/provider/qemu"
	"socialweb.computer/infra-apiserver/internal/testutil/testmachine"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// withIfupdown is a script that switches the guest to ifupdown. It installs the network
// configuration that cloud-init generates for images without netplan.
const withIfupdown = `set -e
mount -o ro /dev/disk/by-id/virtio-seed-part1 /mnt
cloud-init devel net-convert --network-data /mnt/network-config --kind yaml --distro debian --output-kind eni --directory /tmp/eni
umount /mnt
systemctl mask --now --runtime systemd-networkd.socket systemd-networkd.service
ip address flush dev enp0s2
ifup --interfaces /tmp/eni/etc/network/interfaces.d/50-cloud-init* enp0s2
`

// inScope is a script that starts a systemd unit as a fake controller. The unit runs
// /tmp/controller, which uses the provider's command to start a fake infra-vm. The script then
// stops the unit. The fake infra-vm must survive, and the script prints its cgroup limits.
const inScope = `set -e
cat > /tmp/vm <<'END'
trap 'echo machine received SIGTERM > /dev/kmsg; exit' TERM
echo $$ > /tmp/pid
while :; do sleep 1000 & wait; done
END
systemd-run --unit=controller sh /tmp/controller
until [ -s /tmp/pid ]; do systemctl is-active --quiet controller; sleep 1; done
systemctl stop controller
cd /sys/fs/cgroup$(cut -d: -f3 /proc/$(cat /tmp/pid)/cgroup)
dmesg --console-level info
cat memory.max cpu.max pids.max
`

// TestDebian boots Debian 13 with GRUB, and runs all of its checks in that guest, because a boot takes
// minutes without KVM. The guest restarts once, after a fence has killed its processes.
func TestDebian(t *testing.T) {
	image, dir := bin(t, "machine/cloud.qcow2"), t.TempDir()
	mock, allowed := testmachine.PrivateServer(t)
	r := testmachine.Rent(t, dir, "web", v1alpha1.Workload{
		Image: "file://" + image + "#sha256=" + digest(t, "sha256", image), Storage: new(resource.MustParse("1Gi")), // half of the image's size
	})
	reach := func(c *machinehost.Config) { c.Reach = []netip.Prefix{allowed} }
	p := start(t, dir, reach)
	g := testmachine.Run(t, p, r.Deployment, 1, v1alpha1.GuestRunning)
	r.Expect(&g, "cloud-init status --wait", "status: done")
	r.Expect(&g, "blockdev --getsize64 /dev/disk/by-id/virtio-disk", "2147483648")

	data := transfers(t, r, &g)
	data.CheckRoundTrip()
	checkOwnersOnDebian(t, data)
	checkFenceOnDebian(t, r, &g, data)
	must(t, p.Close())
	if console := r.Read("/state/console.log"); !strings.Contains(console, "Power down") {
		t.Errorf("the fenced machine did not power down: %s", console[max(0, len(console)-5000):])
	}
	p = start(t, dir, reach)
	g = testmachine.Run(t, p, r.Deployment, 2, v1alpha1.GuestRunning)
	r.Expect(&g, "systemctl is-system-running --wait && test -s /root/busy/log", "running")

	connect := "curl --silent --show-error --write-out %{http_code} " + mock
	r.Expect(&g, connect, "200")
	r.Expect(&g, withIfupdown+connect, "200")

	controller := "'" + strings.Join(qemu.Scope("web", 2, 1<<30), "' '") + "' sh /tmp/vm & wait"
	r.Expect(&g, "cat > /tmp/controller <<'END'\n"+controller+"\nEND\n"+inScope, "1912602624\n250000 100000\n514\n")

	must(t, p.Close())
	r.Await(p, "a stop", func(g *provider.Guest) bool { return g.Down && g.Phase != v1alpha1.GuestEnded })
	for _, want := range []string{"machine received SIGTERM", "Power down"} {
		if console := r.Read("/state/console.log"); !strings.Contains(console, want) {
			t.Errorf("the console lacks %q: %s", want, console[max(0, len(console)-5000):])
		}
	}
}
