package machine

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// EnterState makes the state directory the working directory, and switches this process to the
// given user, unless that is nil. After the switch, the process can write only to that directory.
func EnterState(dir string, c *syscall.Credential) error {
	state := filepath.Join(dir, StateDir)
	if err := os.MkdirAll(state, 0o700); err != nil {
		return err
	}
	if err := os.Chdir(state); err != nil {
		return err
	}
	if c == nil {
		return nil
	}
	user := int(c.Uid)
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
