package vm

import (
	"errors"
	"os"
	"syscall"
)

// credential returns the user and group IDs with which a machine runs, or nil for user 0. The only
// supplementary group is the group that owns /dev/kvm.
func credential(user int) *syscall.Credential {
	if user == 0 {
		return nil
	}
	c := &syscall.Credential{Uid: uint32(user), Gid: uint32(user)}
	var kvm syscall.Stat_t
	if syscall.Stat("/dev/kvm", &kvm) == nil && kvm.Gid != 0 {
		c.Groups = []uint32{kvm.Gid}
	}
	return c
}

// grant lets a user open a file through an inherited descriptor. Other users cannot reach the file,
// because they have no access to its parent directories.
func grant(f *os.File, user int, writable bool) error {
	switch {
	case user == 0:
		return nil
	case writable:
		return errors.Join(f.Chown(user, user), f.Chmod(0o600))
	}
	return f.Chmod(0o644)
}
