//go:build unix

package kubectlinfra

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"
)

func ownedByUser(info fs.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && int(stat.Uid) == os.Geteuid()
}

// checkConfigurable returns an error if root is about to configure another user's directory. That
// happens when sudo preserves HOME. The user's SSH configuration would then include a file that
// only root can read, and every ssh command of that user would fail.
func checkConfigurable(file string) error {
	if os.Geteuid() != 0 {
		return nil
	}
	dir := filepath.Dir(file)
	info, err := os.Stat(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return checkConfigurable(dir)
	}
	if err == nil && !ownedByUser(info) {
		return fmt.Errorf("%s belongs to another user: run the command as that user, without sudo", dir)
	}
	return err
}

// isBrokenPipe reports whether f is a pipe whose reader has closed it.
func isBrokenPipe(f *os.File) bool {
	if info, err := f.Stat(); err != nil || info.Mode()&fs.ModeNamedPipe == 0 {
		return false
	}
	state := []unix.PollFd{{Fd: int32(f.Fd()), Events: unix.POLLOUT}}
	_, err := unix.Poll(state, 0)
	return err == nil && state[0].Revents&(unix.POLLERR|unix.POLLHUP) != 0
}
