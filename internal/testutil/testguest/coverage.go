package testguest

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
)

// coverageDir is where an agent saves its coverage, because it cannot write to the host's directory.
const coverageDir = "/var/lib/infra-guest/state/coverage"

// Exit ends a process in a guest. Unless saveCoverage waits for the process, it skips the hook that saves the
// coverage, because that hook would add a warning to the output.
func Exit(code int) {
	if testing.CoverMode() != "" {
		if _, err := os.Stat(coverageDir); err != nil || os.Setenv("GOCOVERDIR", coverageDir) != nil {
			syscall.Exit(code)
		}
	}
	os.Exit(code)
}

// saveCoverage stops the guest and collects its agent's coverage, if coverage is measured.
func (g *Guest) saveCoverage(t testing.TB) {
	dir := filepath.Join(g.Dir, "state", filepath.Base(coverageDir))
	if testbinary.CoverageDir() == "" || g.ended == nil || os.Mkdir(dir, 0o755) != nil {
		return
	}
	require.NoError(t, os.Chmod(dir, 0o777)) // The guest's root can be another user of the host.
	testbinary.SaveCoverage(g.cmd.Process, func() { <-g.ended })
	counters, _ := filepath.Glob(filepath.Join(dir, "covcounters.*")) // the pattern is valid
	for _, file := range counters {
		require.NoError(t, exec.Command("mv", file, testbinary.CoverageDir()).Run())
	}
}
