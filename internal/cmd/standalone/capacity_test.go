package standalone

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/installation"
)

func TestCapacityFollowsTheMachine(t *testing.T) {
	minimum, small, large := hardware{1, 1900 << 20, 15 * gib, 12 * gib}, hardware{2, 3800 << 20, 36 * gib, 33 * gib}, hardware{8, 15800 << 20, 450 * gib, 401 * gib}
	for _, c := range []struct {
		hardware
		provider, value string
		// want has the capacity, and then the largest guest.
		want string
	}{
		{large, "qemu", "half", "64 7Gi 200Gi 8 7Gi 200Gi"},
		{minimum, "qemu", "half", "8 1Gi 10Gi 1 1Gi 10Gi"},
		{minimum, "container", "whole", "8 4Gi 30Gi 1 1Gi 15Gi"},
		{small, "container", "whole", "16 8Gi 72Gi 2 3Gi 36Gi"}, // Five projects, and a resize of one to twice the size.
		{small, "qemu", "whole", "16 2Gi 72Gi 2 2Gi 36Gi"},
		{large, "qemu", "whole", "64 10Gi 900Gi 8 10Gi 450Gi"},
		{small, "container", "cpu=1, memory=20GiB,storage=30Gi", "1 20Gi 30Gi 1 3Gi 30Gi"},
	} {
		o := &Offer{Provider: c.provider}
		require.NoError(t, c.checkMinimum())
		require.NoError(t, c.setCapacity(o, c.value))
		require.Equal(t, c.want, fmt.Sprint(o.Capacity.CPU, o.Capacity.Memory, o.Capacity.Storage, o.LargestGuest.CPU, o.LargestGuest.Memory, o.LargestGuest.Storage))
	}
	require.ErrorContains(t, hardware{8, 16 * gib, 50 * gib, 5 * gib}.checkMinimum(), "5 GiB free")
	require.ErrorContains(t, small.setCapacity(&Offer{Provider: "qemu"}, "memory=4Gi"), "virtual machines keep all their memory")
	for _, value := range []string{"all", "memory=8", "disk=10Gi", "cpu=0", "storage=-1Gi", "guests=1,"} {
		require.ErrorContains(t, small.setCapacity(&Offer{}, value), "use whole, half, or limits", value)
	}
}

func TestAFullOwnOfferIsReportedAtOnceWithItsRemedy(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.setUpWithLocalGuests("--request-from", m.did())
	m.edit("provider: local,", "provider: local, capacity: {memory: 1Gi, storage: 900Ti},")
	m.run("setup")
	m.start()
	m.plugin("create", "first", "-q")
	m.pluginFails("setup --start --capacity memory=2Gi\n", "create", "second")
	require.NotContains(t, m.plugin("list"), "second")
	require.Contains(t, m.run("setup"), "is running with this configuration")
	require.Contains(t, m.run("setup", "--capacity", "memory=2Gi"), "Restart the service")
	require.Contains(t, m.read(m.config), "900Ti")
	m.stop()
	m.start()
	m.plugin("create", "second", "-q")
}

func TestOfferToWarnsOfAnOvercommittedMachine(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.setUpWithLocalGuests("--request")
	m.edit("provider: local,", "provider: container, address: 127.0.0.1,")
	m.edit("name: host", "name: "+installation.DefaultImage().Name)
	require.NotContains(t, m.run("setup", "--capacity", "whole"), "promises more")
	require.Contains(t, m.run("setup", "--capacity", "storage=5Gi"), "no guest of the default size fits")
	const friend = "did:web:friend.example.com"
	out, err := m.atTerminal("n\n", "offer-to", friend)
	require.ErrorContains(t, err, "nothing was changed")
	require.Contains(t, out, "setup --capacity half")
	require.NotContains(t, m.read(m.config), friend)
	require.Contains(t, m.run("offer-to", friend), "promises more")
	require.NotContains(t, m.run("setup", "--capacity", "half"), "promises more")
}
