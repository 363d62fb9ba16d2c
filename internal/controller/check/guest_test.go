package check_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/backup/transfer"
	"socialweb.computer/infra-apiserver/internal/controller/check"
	"socialweb.computer/infra-apiserver/internal/controller/check/checktest"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testleak"
	"socialweb.computer/infra-apiserver/internal/testutil/testtransfer"
)

func TestMain(m *testing.M) {
	testguest.RunAgent()
	testleak.Main(m)
}

func startGuest(t *testing.T) client.Config {
	t.Helper()
	g := testguest.Start(t, nil)
	return client.Config{Endpoint: g.Address, HostKeys: []string{g.HostKey(t)}, Signer: g.Certify(t, testguest.NewKey(t), nil)}
}

func TestAllKindsInALocalGuest(t *testing.T) {
	t.Parallel()
	checktest.Run(t, startGuest(t))
}

func TestNoCommandRunsWhileTheProcessesAreStopped(t *testing.T) {
	t.Parallel()
	g, write := testtransfer.Dial(t, startGuest(t)), checktest.Command("touch", "/root/data/file")
	write.TimeoutSeconds = 60
	g.Run("mkdir /root/data")
	fence := g.Backup(transfer.BackupOptions{Paths: []string{"/root/data"}, Fence: true}).FenceID
	require.ErrorContains(t, check.Attempt(t.Context(), g.Client, &write), "paused")
	require.Equal(t, fence, g.FenceID())
	g.Do((*transfer.Session).Unfence)
	require.NoError(t, check.Attempt(t.Context(), g.Client, &write))
}
