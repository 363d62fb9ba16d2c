//go:build e2e

package devcluster

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// watchExits returns a check that passes when all of the processes have exited, and have thus released their ports and locks.
// An empty command line does not show that, because the kernel clears it before it closes the files of a process.
func watchExits(t *testing.T, pids []int) (check func() error) {
	t.Helper()
	handles := map[int]int{}
	for _, pid := range pids {
		fd, err := unix.PidfdOpen(pid, 0)
		if errors.Is(err, unix.ESRCH) {
			continue
		}
		require.NoError(t, err)
		t.Cleanup(func() { _ = unix.Close(fd) })
		handles[pid] = fd
	}
	return func() error {
		for pid, fd := range handles {
			ready, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
			if err != nil {
				return err
			}
			if ready == 0 {
				return fmt.Errorf("process %d has not exited", pid)
			}
		}
		return nil
	}
}
