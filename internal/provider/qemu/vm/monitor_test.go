package vm

import (
	"bytes"
	"encoding/json"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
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

func TestInternalErrorEndsTheMachine(t *testing.T) {
	paused, err := machine.OpenPauseMarker(t.TempDir())
	require.NoError(t, err)
	defer paused.Close() //nolint:errcheck // nothing was written
	ours, qemu := net.Pipe()
	go func() {
		defer qemu.Close() //nolint:errcheck // as QEMU's exit
		commands := json.NewDecoder(qemu)
		for _, step := range [][2]string{
			{"qmp_capabilities", `{"return": {}} {"event": "STOP"}`},
			{"query-status", `{"return": {"status": "io-error"}} {"event": "STOP"}`},
			{"query-status", `{"return": {"status": "internal-error"}}`},
			{"quit", `{"event": "SHUTDOWN", "data": {"reason": "host-qmp-quit"}}`},
		} {
			var command struct{ Execute string }
			assert.NoError(t, commands.Decode(&command))
			assert.Equal(t, step[0], command.Execute)
			_, _ = io.WriteString(qemu, step[1])
		}
	}()
	m := &monitor{conn: ours, paused: paused, usage: func() usage { return usage{} }}
	require.False(t, m.run(), "a power-off would end the guest")
	require.ErrorIs(t, m.failure, errInternal)
}
