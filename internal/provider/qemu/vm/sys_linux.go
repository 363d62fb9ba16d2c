package vm

import "golang.org/x/sys/unix"

// killWithParent returns the attributes of a process that is killed when its parent thread exits.
func killWithParent() *unix.SysProcAttr { return &unix.SysProcAttr{Pdeathsig: unix.SIGKILL} }

// socketpair returns two connected sockets that child processes do not inherit.
func socketpair() ([2]int, error) {
	return unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
}
