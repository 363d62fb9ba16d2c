//go:build linux

package agent_test

import (
	"context"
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

func dialData(t *testing.T, g *testguest.Guest) *testtransfer.Guest {
	return testtransfer.Dial(t, client.Config{Endpoint: g.Address, HostKeys: []string{g.HostKey(t)}, Signer: g.Certify(t, testguest.NewKey(t), nil)})
}

func startSlowSaver(t *testing.T) (*testguest.Guest, *testtransfer.Guest) {
	g := testguest.Start(t, nil)
	data := dialData(t, g)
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
	data.Fence("/root/data")
	g.Stop()
	g.Start(t)
	require.Equal(t, "unsaved\n", run(t, g, "root", "cat /root/data/state"))
}

var lastBackups = map[string]transfer.BackupOptions{
	"a move or release": {Paths: []string{"/root/data"}, Fence: true},
	"a stop":            {Paths: []string{"/root/data"}, Shutdown: true},
}

func TestLastBackupHasWhatProgramsSave(t *testing.T) {
	t.Parallel()
	for name, options := range lastBackups {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, data := startSlowSaver(t)
			result := data.Backup(options)
			require.Empty(t, result.Warning+result.Inconsistent)
			require.Equal(t, int64(len("saved\n")), result.Size)
			require.Equal(t, options.Fence, data.FenceID() != "")
			status, err := data.Client.Status(t.Context())
			require.NoError(t, err)
			require.Equal(t, guest.Running, status.Phase, "the end of the script must not count as its result")
		})
	}
}

// startService starts a guest whose user data counts its runs, and leaves a program running.
func startService(t *testing.T) (*testguest.Guest, *testtransfer.Guest) {
	g := testguest.Start(t, nil)
	data := dialData(t, g)
	data.ConfigurePrepared("#!/bin/sh\nmkdir -p /root/data\necho run | tee -a /root/data/runs\nsetsid sleep 1000 &\n")
	return g, data
}

func TestGuestThatContinuesOnlyReboots(t *testing.T) {
	t.Parallel()
	for name, options := range lastBackups {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g, data := startService(t)
			data.Run(`mkdir -p /etc/infra; printf '#!/bin/sh\necho resumed >>/root/data/runs\n' >/etc/infra/resume; chmod +x /etc/infra/resume`)
			data.Backup(options)
			data.Do(func(s *transfer.Session, ctx context.Context) error {
				require.ErrorIs(t, s.Unfence(ctx), transfer.ErrRestarting)
				return nil
			})
			g.Wait(t)
			require.Nil(t, g.End(t), "the guest must not power off")
			g.Start(t)
			data = dialData(t, g)
			data.Do((*transfer.Session).Unfence)
			data.Expect("infra-guest status --wait >/dev/null; cat /root/data/runs", "run\nresumed")
			data.Expect("infra-guest log; cat /run/secrets/infra/token", "run\nkey")
		})
	}
}

func TestStoppedGuestDoesNotRunItsUserDataAgain(t *testing.T) {
	t.Parallel()
	g, data := startService(t)
	data.Backup(lastBackups["a stop"])
	g.Stop()
	g.Start(t)
	data = dialData(t, g)
	data.Do((*transfer.Session).Unfence)
	data.Expect("infra-guest status --wait >/dev/null; cat /root/data/runs", "run")
}

func TestALoginAloneCausesNoRestart(t *testing.T) {
	t.Parallel()
	g := testguest.Start(t, nil)
	data := dialData(t, g)
	data.ConfigurePrepared("#!/bin/sh\nmkdir -p /root/data\n")
	login := g.OpenSSH(t, "root", nil).Command("ssh", "-tt", "guest", "touch /root/in; sleep 1000")
	require.NoError(t, login.Start())
	data.Await("ls /root/in || true", "/root/in")
	data.Backup(lastBackups["a stop"])
	require.Error(t, login.Wait())
	data.Do((*transfer.Session).Unfence)
}
