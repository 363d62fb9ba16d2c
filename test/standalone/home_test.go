//go:build e2e

package standalone

import (
	"fmt"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
)

// home represents a host on a home network, behind NAT. The host runs a guest named "web".
// A file in that guest shows whether the guest's data has survived.
type home struct {
	requester, host *machine
	// boot identifies the guest's current boot.
	boot string
}

const (
	readFile   = "kubectl infra ssh web -- cat file"
	readBootID = "kubectl infra ssh web -- cat /proc/sys/kernel/random/boot_id"
	offer      = "computeoffer/standalone"
)

// survivesOrdinaryLife checks that the guest survives the usual disruptions of a machine at home.
// The host must recover without help, except that the test frees disk space after filling the disk.
// All other commands on the host only cause disruptions or read state.
func survivesOrdinaryLife(requester, host *machine) {
	h := &home{requester, host, requester.run(readBootID)}
	for _, event := range []struct {
		name   string
		happen func()
	}{
		{"a new public address", host.renumber},
		{"a paused machine", h.pause},
		{"a full disk", h.fillDisk},
		{"a restart of the service", h.restartOffline},
	} {
		event.happen()
		ended := time.Now()
		requester.await(readFile, "kept")
		host.Logf("The guest was reachable %s after %s", time.Since(ended).Round(time.Second), event.name)
		require.Equal(host, h.boot, requester.run(readBootID), "the guest restarted after %s", event.name)
		host.await(condition(offer, "Ready"), `"status":"True"`)
	}
}

// renumber gives the router another public address, and drops the router's connections without
// notifying either end.
func (m *machine) renumber() {
	subnet := strings.TrimSuffix(m.public, "2")
	m.router.run(fmt.Sprintf(`ip address flush dev wan; ip address add %s3/24 dev wan; ip route add default via %[1]s1`, subnet))
	m.public = subnet + "3"
}

// pause freezes the host for two minutes. That is long enough for the relay to drop the host's
// connection.
func (h *home) pause() {
	h.host.run("ip link set eth0 down")
	h.host.signalAll("STOP")
	time.Sleep(2 * time.Minute)
	h.host.signalAll("CONT")
	h.host.powerOn()
}

// fillDisk makes the guest fill the host's disk. Another program then takes the remaining space.
func (h *home) fillDisk() {
	const free = `$(df --output=avail --block-size=1M /var/lib | tail -1)`
	h.host.run(`fallocate --length $((` + free + ` - 540))M /var/lib/photos`)
	h.requester.run(`kubectl infra ssh web -- '(dd if=/dev/urandom of=big bs=1M count=200 && sync && echo done >big.done) >/dev/null 2>&1 </dev/null &'`)
	h.host.await("kubectl get mdep -o yaml", "HostDiskFull")
	paused := time.Now()
	h.host.await(condition(offer, "Ready"), "HostDiskFull")

	h.host.run(`fallocate --length 1G /var/lib/videos || true; cat /dev/zero >/var/lib/rest || true`)
	h.host.await("cat service.log", "is full, and the service is using its reserve")
	h.host.run(`kubectl annotate atprotorepo default written=on-a-full-disk`)

	// The service keeps some disk space in reserve, and freed that space when the disk filled up.
	// Now another program uses up the freed space too. The service must still be able to start.
	h.host.run(`systemctl stop infra-apiserver; cat /dev/zero >>/var/lib/rest || true; systemctl start infra-apiserver`)
	h.host.await("cat service.log", `reason="HostDiskFull"`)

	time.Sleep(time.Until(paused.Add(2 * time.Minute))) // the guest's clock falls behind
	h.host.run(`rm /var/lib/photos /var/lib/videos /var/lib/rest`)
	h.requester.await(`kubectl infra ssh web -- cat big.done`, "done")
	h.requester.await(`before=$(date +%s); [ "$(kubectl infra ssh web -- date +%s)" -ge $((before - 5)) ]`, "")
}

// restartOffline restarts the service while the machine has no network. The same happens when a
// machine boots before its router is up.
func (h *home) restartOffline() {
	h.host.run("systemctl stop infra-apiserver; ip link set eth0 down; systemctl start infra-apiserver")
	h.host.await(condition(offer, "Ready"), `"status":"False"`)
	h.host.powerOn()
}
