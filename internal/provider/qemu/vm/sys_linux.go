package vm

import (
	"errors"
	"os/exec"

	"golang.org/x/sys/unix"
)

// startDependent starts a process that is shielded from SIGTERM. The process is killed when the
// calling thread exits, so the calling goroutine must be locked to its thread.
//
// When the host shuts down, systemd sends SIGTERM to every process at once. If QEMU received that
// signal, it would exit before the machine has shut down.
func startDependent(cmd *exec.Cmd) error {
	var blocked, previous unix.Sigset_t
	blocked.Val[0] = 1<<(unix.SIGTERM-1) | 1<<(unix.SIGHUP-1) | 1<<(unix.SIGINT-1)
	if err := unix.PthreadSigmask(unix.SIG_BLOCK, &blocked, &previous); err != nil {
		return err
	}
	cmd.SysProcAttr = &unix.SysProcAttr{Pdeathsig: unix.SIGKILL}
	return errors.Join(cmd.Start(), unix.PthreadSigmask(unix.SIG_SETMASK, &previous, nil))
}

// socketpair returns two connected sockets that child processes do not inherit.
func socketpair() ([2]int, error) {
	return unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
}
