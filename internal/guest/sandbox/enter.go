//go:build linux

package sandbox

import (
	"errors"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// These are the file descriptors that Start passes to the child process.
const (
	parentFD = 3 + iota
	lockFD
)

// Enter builds the guest's file system and makes it the root. The caller must be the first process
// in the new namespaces, and its working directory must be the guest's directory.
func Enter(hostname string) error {
	var home, state int
	steps := []struct {
		what string
		do   func() error
	}{
		{"make mounts private", func() error { return unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, "") }},
		{"open the guest's disk", func() (err error) {
			home, state, err = takeDisk()
			return err
		}},
		{"become root in the user namespace", becomeRoot},
		{"mount the guest's disk", func() error { return errors.Join(attach(home, "root"), attach(state, "."+StateDir)) }},
		{"mount the host's programs", showPrograms},
		{"/etc", layOutEtc},
		{"/proc", func() error { return mount("proc", "proc", "proc", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, "") }},
		{"/dev", layOutDev},
		{"/sys", showSys},
		{"change the root directory", changeRoot},
		{"set the hostname", func() error { return unix.Sethostname([]byte(hostname)) }},
	}
	for _, step := range steps {
		if err := step.do(); err != nil {
			return refused(step.what, err)
		}
	}
	go endWithParent()
	return nil
}

// endWithParent blocks until the supervisor has exited, and then exits this process. The
// parent-death signal would not be enough, because the supervisor can exit before that signal is
// configured.
func endWithParent() {
	unix.CloseOnExec(parentFD)
	unix.CloseOnExec(lockFD)
	_, _ = os.NewFile(parentFD, "parent").Read(make([]byte, 1)) // nothing is written, so the read returns only at EOF
	os.Exit(1)
}

// takeDisk opens the guest's home and state directories as detached mounts, and makes the disk
// directory the working directory. It must run before the process switches to the guest's root
// user. That user may not have access to the parents of these directories.
func takeDisk() (home, state int, err error) {
	const flags = unix.OPEN_TREE_CLONE | unix.OPEN_TREE_CLOEXEC | unix.AT_RECURSIVE
	if home, err = unix.OpenTree(unix.AT_FDCWD, "home", flags); err != nil {
		return 0, 0, err
	}
	if state, err = unix.OpenTree(unix.AT_FDCWD, "state", flags); err != nil {
		return 0, 0, err
	}
	if err := bind("disk", "disk"); err != nil {
		return 0, 0, err
	}
	return home, state, os.Chdir("disk")
}

func attach(tree int, path string) error {
	if err := makeDir(path); err != nil {
		return err
	}
	return errors.Join(unix.MoveMount(tree, "", unix.AT_FDCWD, path, unix.MOVE_MOUNT_F_EMPTY_PATH), unix.Close(tree))
}

// becomeRoot switches to the guest's root user if necessary.
func becomeRoot() error {
	if syscall.Geteuid() != 0 {
		if err := syscall.Setgroups(nil); err != nil {
			return err
		}
		if err := syscall.Setresgid(0, 0, 0); err != nil {
			return err
		}
		if err := syscall.Setresuid(0, 0, 0); err != nil {
			return err
		}
	}
	// Changing the user ID resets the dumpable flag and the parent-death signal.
	if err := unix.Prctl(unix.PR_SET_DUMPABLE, 1, 0, 0, 0); err != nil {
		return err
	}
	return unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGKILL), 0, 0, 0)
}

// changeRoot makes the working directory the root, and unmounts the host's root.
func changeRoot() error {
	if err := unix.PivotRoot(".", "."); err != nil {
		return err
	}
	if err := unix.Unmount(".", unix.MNT_DETACH); err != nil {
		return err
	}
	return os.Chdir("/")
}
