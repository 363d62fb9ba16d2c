package standalone

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAMachineWithoutIPv4GetsAWarning(t *testing.T) {
	file := filepath.Join(t.TempDir(), "route")
	warns := func() bool {
		var out strings.Builder
		warnWithoutIPv4(&report{out: &out}, file)
		return out.Len() > 0
	}
	require.False(t, warns(), "the routes are unknown")
	for routes, want := range map[string]bool{
		"": true, "docker0\t000011AC\t00000000\t0001\n": true, "*\t00000000\t00000000\t0201\n": true, "eth0\t00000000\t0101A8C0\t0003\n": false,
	} {
		require.NoError(t, os.WriteFile(file, []byte("Iface\tDestination\tGateway\tFlags\n"+routes), 0o600))
		require.Equal(t, want, warns(), routes)
	}
}
