//go:build linux

package sshd

import (
	"fmt"
	"syscall"
)

// signals maps the signal names of RFC 4254, section 6.10, to signals.
var signals = map[string]syscall.Signal{
	"ABRT": syscall.SIGABRT, "ALRM": syscall.SIGALRM, "FPE": syscall.SIGFPE, "HUP": syscall.SIGHUP, "ILL": syscall.SIGILL,
	"INT": syscall.SIGINT, "KILL": syscall.SIGKILL, "PIPE": syscall.SIGPIPE, "QUIT": syscall.SIGQUIT, "SEGV": syscall.SIGSEGV,
	"TERM": syscall.SIGTERM, "USR1": syscall.SIGUSR1, "USR2": syscall.SIGUSR2,
}

func signalName(s syscall.Signal) string {
	for name, signal := range signals {
		if signal == s {
			return name
		}
	}
	return fmt.Sprintf("SIG%d@infra-guest", s)
}

func (s *session) signal(name string) error {
	s.mu.Lock()
	p := s.process
	s.mu.Unlock()
	signal, ok := signals[name]
	if !ok || p == nil {
		return fmt.Errorf("unknown signal %q", name)
	}
	return p.Signal(signal)
}
