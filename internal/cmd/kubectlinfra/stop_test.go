//go:build linux

package kubectlinfra

import (
	"encoding/json"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestStopWarnsIfThePowerWasCut(t *testing.T) {
	t.Parallel()
	p := deployWeb(t, v1alpha1.Contract{Name: "front", State: v1alpha1.ContractRequested})
	p.run(t, "ssh", "web", "front", "--", "true")
	records, err := filepath.Glob(filepath.Join(filepath.Dir(p.Kubeconfig), "guests", "deployments", "*", "*", "guests", "*.json"))
	require.NoError(t, err)
	require.Len(t, records, 1)
	data, err := os.ReadFile(records[0])
	require.NoError(t, err)
	var record struct{ Process struct{ PID int } }
	require.NoError(t, json.Unmarshal(data, &record))
	require.Positive(t, record.Process.PID)
	require.NoError(t, syscall.Kill(-record.Process.PID, syscall.SIGSTOP))

	cut := p.do(t.Context(), "stop", "web", "front")
	require.Zero(t, cut.code, cut.err)
	require.Contains(t, cut.out, "stopped")
	require.Contains(t, cut.err, "its power was cut")

	p.run(t, "start", "web", "front")
	clean := p.do(t.Context(), "stop", "web", "front")
	require.Zero(t, clean.code, clean.err)
	require.Empty(t, clean.err)
}
