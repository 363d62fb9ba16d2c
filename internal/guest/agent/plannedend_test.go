//go:build linux

package agent_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/backup/transfer"
	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testtransfer"
)

// slowSaver is user data that stays in the foreground, and needs half a second to save after SIGTERM.
const slowSaver = `#!/bin/sh
mkdir -p /root/data
trap 'sleep 0.5; echo saved >/root/data/state; exit' TERM
echo unsaved >/root/data/state
while :; do sleep 0.1; done
`

func startSlowSaver(t *testing.T) (*testguest.Guest, *testtransfer.Guest) {
	g := testguest.Start(t, nil)
	data := testtransfer.Dial(t, client.Config{Endpoint: g.Address, HostKeys: []string{g.HostKey(t)}, Signer: g.Certify(t, testguest.NewKey(t), nil)})
	_, err := data.Client.Configure(t.Context(), guest.Configuration{InstanceID: "i-1", UserData: slowSaver})
	require.NoError(t, err)
	data.Await("cat /root/data/state || true", "unsaved")
	return g, data
}

func TestStopLetsProgramsSave(t *testing.T) {
	t.Parallel()
	g, _ := startSlowSaver(t)
	g.Stop()
	g.Start(t)
	require.Equal(t, "saved\n", run(t, g, "root", "cat /root/data/state"))
}

func TestStopDoesNotContinueAFencedGuest(t *testing.T) {
	t.Parallel()
	g, data := startSlowSaver(t)
	data.Backup(transfer.BackupOptions{Paths: []string{"/root/data"}, Fence: true})
	g.Stop()
	g.Start(t)
	require.Equal(t, "unsaved\n", run(t, g, "root", "cat /root/data/state"))
}

func TestBackupOfAReleaseHasWhatProgramsSave(t *testing.T) {
	t.Parallel()
	_, data := startSlowSaver(t)
	result := data.Backup(transfer.BackupOptions{Paths: []string{"/root/data"}, Fence: true, Shutdown: true})
	require.Empty(t, result.Warning+result.Inconsistent)
	require.Equal(t, int64(len("saved\n")), result.Size)
	status, err := data.Client.Status(t.Context())
	require.NoError(t, err)
	require.Equal(t, guest.Running, status.Phase, "the end of the script must not count as its result")
}
