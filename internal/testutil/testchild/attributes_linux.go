package testchild

import "syscall"

// Attributes returns the attributes of a process that is killed when the thread that has started it ends.
func Attributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
