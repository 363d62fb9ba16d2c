//go:build !linux

package testchild

import "syscall"

// Attributes returns the default attributes of a process, because only Linux can end it together with its parent.
func Attributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{} }
