package client_test

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/backup/transfer"
	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testport"
	"socialweb.computer/infra-apiserver/internal/testutil/testtransfer"
)

// limitCapabilities returns a script after which the guest's own agent prints only some capabilities, and refuses updates.
func limitCapabilities(capabilities []string) string {
	return `touch /tmp/infra-guest; mount --bind /run/infra-guest/bin/infra-guest /tmp/infra-guest
cat >/tmp/old <<'END'
#!/bin/sh
case "$*" in "data --capabilities") echo ` + strings.Join(capabilities, " ") + `; exit;; "data --update") echo refused >&2; exit 1;; esac
exec /tmp/infra-guest "$@"
END
chmod +x /tmp/old; mount --bind /tmp/old /run/infra-guest/bin/infra-guest`
}

func TestSupportedAgentGetsItsFinalBackupThroughAnUpload(t *testing.T) {
	t.Parallel()
	box := testguest.Start(t, nil)
	g := testtransfer.Dial(t, configFor(t, box, "/missing"))
	g.Run(limitCapabilities(guest.RequiredCapabilities()))
	require.NoError(t, g.Client.CheckAgent(t.Context()))
	_, err := g.Client.Data(t.Context())
	require.ErrorIs(t, err, client.ErrAgentTooOld)
	require.ErrorContains(t, err, "install infra-guest next to the controller")
	_, err = g.Client.Settings(t.Context())
	require.ErrorIs(t, err, client.ErrRefused)

	g = testtransfer.Dial(t, configFor(t, box, testguest.Program(t)))
	g.Backup(transfer.BackupOptions{Paths: []string{"/root"}, Fence: true})
	require.NotEmpty(t, g.FenceID())
}

func TestRefusalOfAnUnsupportedAgentNamesItsAge(t *testing.T) {
	t.Parallel()
	g := testtransfer.Dial(t, configFor(t, testguest.Start(t, nil), "/missing"))
	g.Run(limitCapabilities(guest.RequiredCapabilities()[1:]))
	require.ErrorIs(t, g.Client.CheckAgent(t.Context()), client.ErrAgentTooOld)
	_, err := g.Client.Settings(t.Context())
	require.ErrorIs(t, err, client.ErrAgentTooOld)
	_, err = g.Client.Data(t.Context())
	require.ErrorIs(t, err, client.ErrAgentTooOld)
}

func TestPorts(t *testing.T) {
	t.Parallel()
	box := testguest.Start(t, nil)
	g := testtransfer.Dial(t, configFor(t, box, ""))
	port := func(address string) int32 { return int32(netip.MustParseAddrPort(address).Port()) }
	own, err := testport.Free()
	require.NoError(t, err)
	neighbor := testguest.Start(t, nil)
	ephemeral, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer ephemeral.Close() //nolint:errcheck // it has no connections
	// A second agent is the only server that every guest has.
	g.Run(fmt.Sprintf(`touch /tmp/infra-guest /tmp/out; mount --bind /run/infra-guest/bin/infra-guest /tmp/infra-guest
unshare --mount sh -ec 'mount -t tmpfs none /run; exec /tmp/infra-guest serve --seed /tmp --state /tmp/state --listen %s' >/tmp/out 2>&1 &`, own))
	g.Await("grep -o 'Serving ssh' /tmp/out || cat /tmp/out", "Serving ssh")

	ports, err := g.Client.Ports(t.Context())
	require.NoError(t, err)
	require.Equal(t, []int32{port(own)}, ports.Own)
	require.Contains(t, ports.Foreign, port(neighbor.Address))
	for _, address := range []string{own, box.Address, ephemeral.Addr().String()} {
		require.NotContains(t, ports.Foreign, port(address))
	}
}
