package vm

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/provider/machine"
)

func TestOnlyAGrowingDiskIsPausedBelowTheFloor(t *testing.T) {
	dir := t.TempDir()
	paused, err := machine.OpenPauseMarker(dir)
	require.NoError(t, err)
	defer paused.Close() //nolint:errcheck // nothing was written
	synctest.Test(t, func(t *testing.T) {
		var commands bytes.Buffer
		m := &monitor{conn: &commands, paused: paused}
		for i, step := range []struct {
			usage   usage
			command string
			paused  bool
		}{
			{usage{allocated: 1, usable: 1}, "", false},
			{usage{allocated: 1, usable: -1}, "", false},
			{usage{allocated: 2, usable: -1}, `{"execute":"stop"}`, true},
			{usage{allocated: 2, usable: -1}, "", true},
			{usage{allocated: 2, usable: 1}, `{"execute":"cont"}`, true},
			{usage{allocated: 3, usable: 1}, "", false},
		} {
			commands.Reset()
			m.usage = func() usage { return step.usage }
			m.checkSpace()
			require.Equal(t, step.command, commands.String(), "step %d", i)
			require.Equal(t, step.paused, machine.Paused(dir), "step %d", i)
			time.Sleep(machine.ResumeInterval)
		}
	})
}
