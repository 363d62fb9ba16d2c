package standalone

import (
	"errors"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/cmd/kubectlinfra"
	"socialweb.computer/infra-apiserver/internal/testutil/testmachine"
	"socialweb.computer/infra-apiserver/internal/testutil/testneed"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// awaitStatus waits until the output of `kubectl infra status` contains a text, and returns that output.
func (m *machine) awaitStatus(want string, names ...string) (text string) {
	m.Helper()
	testwait.Until(m, want, func() error {
		var out strings.Builder
		args := append([]string{"--kubeconfig", filepath.Join(m.home, ".kube", "config"), "--plc-url", m.pds.PLCURL, "status"}, names...)
		kubectlinfra.Run(m.Context(), args, kubectlinfra.Streams{Out: &out, Err: &out})
		if text = out.String(); !strings.Contains(text, want) {
			return errors.New(text)
		}
		return nil
	})
	return text
}

func TestACrashIsReportedWithABackupOrOnRequest(t *testing.T) {
	t.Parallel()
	testneed.Programs(t, "pkill")
	m := newMachine(t)
	m.setUpWithLocalGuests("--request-from", m.did())
	m.start()
	m.plugin("create", "db", "--data", "/srv/db", "-q")
	m.plugin("create", "idle", "-q")
	signalAgents := func(signal string) {
		for _, helper := range testmachine.Helpers(t, m.data) {
			require.NoError(t, exec.CommandContext(t.Context(), "pkill", signal, "--parent", filepath.Base(filepath.Dir(helper))).Run())
		}
	}
	signalAgents("-STOP")
	m.awaitStatus("idle/guest does not answer", "idle")
	signalAgents("-KILL")
	m.awaitStatus("idle: Crashed (warning", "idle")
	m.awaitStatus("db: Crashed (warning", "db")
	m.plugin("backup", "db", "-q")
	require.NotContains(t, m.awaitStatus("db: Crashed (warning"), "idle", "nothing polls a guest without checks or backups")
}

func TestAFullOwnOfferNamesTheResourceAndItsKey(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.setUpWithLocalGuests("--request-from", m.did())
	m.edit("provider: local,", "provider: local, capacity: {cpu: 1},")
	m.start()
	m.plugin("create", "first", "--cpu", "250m", "-q")
	m.request("second", nil)
	require.Contains(t, m.awaitStatus("your own offer is full: the guests would require 2 of cpu, and capacity.cpu is 1"), "kubectl infra host")
}

func TestStopFirstKeepsTheGuestIfTheOwnOfferStaysTooSmall(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.setUpWithLocalGuests("--request-from", m.did())
	m.edit("provider: local,", "provider: local, capacity: {memory: 3Gi},")
	m.start()
	m.plugin("create", "other", "-q")
	m.plugin("create", "db", "--data", "/srv/db", "-q")
	m.pluginFails("the old guest is kept", "resize", "db", "--memory=3Gi", "--stop-first", "--timeout=2m")
	m.plugin("move", "db", "--abort")
	m.plugin("resize", "db", "--memory=2Gi", "--stop-first")
}
