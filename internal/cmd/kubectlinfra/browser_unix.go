//go:build unix

package kubectlinfra

import (
	"os/exec"
	"os/signal"
	"syscall"
)

// detach keeps the terminal's Ctrl-C from reaching a program.
func detach(cmd *exec.Cmd) { cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} }

// allowBackgroundRead makes a background job's read from the terminal fail. By default, the read
// stops the process.
func allowBackgroundRead() { signal.Ignore(syscall.SIGTTIN) }
