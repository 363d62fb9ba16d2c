//go:build linux

package setup

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/guest/cloudinit"
	"socialweb.computer/infra-apiserver/internal/guest/process"
	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// testInterruptedCloudInit runs a stage that would survive SIGTERM. It must not reach its next module, but the
// command of its current module must be able to clean up.
func testInterruptedCloudInit(t *testing.T, table *process.Table) {
	const script = `cd "$0"; trap : TERM
		sh -c 'trap ": >cleaned; exit" TERM; : >started; while :; do sleep 0.01; done'
		: >continued`
	dir := t.TempDir()
	await := func(name string) {
		testwait.Until(t, "the file "+name, func() error {
			_, err := os.Stat(filepath.Join(dir, name))
			return err
		})
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	run, result := &cloudInitRun{Setup: Setup{Processes: table, Env: os.Environ(), Log: &testbinary.Buffer{}}}, make(chan error, 1)
	go func() { result <- run.runStage(ctx, cloudinit.Stage{Command: []string{"sh", "-c", script, dir}}) }()
	await("started")
	cancel()
	require.ErrorIs(t, <-result, context.Canceled)
	await("cleaned")
	<-table.Empty()
	require.NoFileExists(t, filepath.Join(dir, "continued"))
}
