package vm

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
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

// enterState makes the state directory the working directory, and switches this process to the
// given user. After the switch, the process can write only to that directory.
func enterState(dir string, user int) error {
	state := filepath.Join(dir, stateDir)
	if err := os.MkdirAll(state, 0o700); err != nil {
		return err
	}
	if err := os.Chdir(state); err != nil {
		return err
	}
	c := credential(user)
	if c == nil {
		return nil
	}
	errs := []error{os.Chown(".", user, user)}
	unfinished, _ := filepath.Glob("*.new") // it fails only for an invalid pattern
	for _, name := range unfinished {       // they may belong to root or to an earlier user
		errs = append(errs, os.RemoveAll(name))
	}
	var groups []int
	for _, g := range c.Groups {
		groups = append(groups, int(g))
	}
	if err := errors.Join(append(errs, syscall.Setgroups(groups), syscall.Setgid(user), syscall.Setuid(user))...); err != nil {
		return fmt.Errorf("switch to user %d: %w", user, err)
	}
	return nil
}
