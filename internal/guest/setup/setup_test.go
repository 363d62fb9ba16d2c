//go:build linux

package setup

import (
	"testing"

	"socialweb.computer/infra-apiserver/internal/guest/process"
	"socialweb.computer/infra-apiserver/internal/testutil/testleak"
)

func TestMain(m *testing.M) { testleak.Main(m) }

// The tests that start programs share one process.Table, because a process can have only one.
func TestSetup(t *testing.T) {
	table := process.NewTable()
	reaping := make(chan struct{})
	go func() {
		table.Run(t.Context())
		close(reaping)
	}()
	t.Cleanup(func() { <-reaping })
	t.Run("packages", func(t *testing.T) { testPackages(t, table) })
	t.Run("commands", func(t *testing.T) { testCommands(t, table) })
	t.Run("crashes", func(t *testing.T) { testCrashes(t, table) })
	t.Run("interrupted cloud-init", func(t *testing.T) { testInterruptedCloudInit(t, table) })
}
