package supervisor

import (
	"fmt"
	"os/exec"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testneed"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

func TestAGuestsProcessDoesNotPassForAHelper(t *testing.T) {
	testneed.UserNamespaces(t)
	dir := t.TempDir()
	start := func(namespaces uintptr) int {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", "read line", "sh", "--dir", dir)
		cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: namespaces}
		_, err := cmd.StdinPipe()
		require.NoError(t, err)
		require.NoError(t, cmd.Start())
		t.Cleanup(func() { _ = cmd.Wait() }) // The end of the test kills it.
		return cmd.Process.Pid
	}
	start(syscall.CLONE_NEWUSER | syscall.CLONE_NEWPID)
	helper := start(0)
	testwait.Until(t, "the helper is found", func() error {
		if found := find(dir); found == nil || found.PID != helper {
			return fmt.Errorf("found %+v, want the PID %d", found, helper)
		}
		return nil
	})
}
