package supervisor

import "golang.org/x/sys/unix"

// havePidfd reports whether the operating system has process file descriptors.
const havePidfd = true

func pidfdOpen(pid int) (int, error) { return unix.PidfdOpen(pid, unix.PIDFD_NONBLOCK) }

func pidfdSignal(fd int, signal unix.Signal) error { return unix.PidfdSendSignal(fd, signal, nil, 0) }

func pidfdReap(fd int) error {
	return unix.Waitid(unix.P_PIDFD, fd, nil, unix.WEXITED|unix.WNOHANG, nil)
}
