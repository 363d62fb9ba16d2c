//go:build linux

package data

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"syscall"

	"socialweb.computer/infra-apiserver/internal/backup/transfer/wire"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
)

// ResumeHook is the program that starts what Hook has stopped for a final backup, if it exists.
const ResumeHook = "/etc/infra/resume"

// resumeFile exists from before a final backup stops a service, or from an unfence, until resume has succeeded.
const resumeFile = "resume"

// oweResume records that resume must run, so that the next session runs it if this one is killed.
func (s *session) oweResume() {
	// Otherwise a write to a lost connection would end the process. Hooks would inherit signal.Ignore.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	s.resumeOwed = true
	_ = atomicfile.Write(filepath.Join(s.State, resumeFile), nil, 0o600) // a guest with a broken disk must still move
}

func (s *session) owesResume() bool {
	return s.resumeOwed || s.System.ProgramsStopped() || exists(filepath.Join(s.State, resumeFile))
}

var (
	errRestarting   = wire.Failf(wire.Restarting, "the guest restarts, because its programs have exited")
	errNotRestarted = errors.New("the guest's programs have exited, and it cannot restart")
)

// resume starts the stopped programs if that is owed and the guest is not fenced, even if the session has ended.
// In a guest that restarts, the first session after the restart runs the hook.
func (s *session) resume(ctx context.Context) error {
	if !s.owesResume() || s.System.Fenced() {
		return nil
	}
	ctx = context.WithoutCancel(ctx)
	restarts, err := s.System.StartPrograms(ctx)
	if restarts && err != nil {
		return fmt.Errorf("%w: %w", errNotRestarted, err)
	}
	if restarts {
		return errRestarting
	}
	if err := errors.Join(err, s.runResumeHook(ctx)); err != nil {
		return err
	}
	s.settleResume()
	return nil
}

func (s *session) settleResume() {
	s.resumeOwed = false
	_ = os.Remove(filepath.Join(s.State, resumeFile)) // at worst, the hook runs again
}

func (s *session) runResumeHook(ctx context.Context) error {
	program := filepath.Join(s.Root, ResumeHook)
	if !exists(program) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, s.HookTimeout)
	defer cancel()
	// The hook's services outlive this process, so they must not inherit a pipe to it. They also need
	// their own session, because a pause and a fence spare the requester's.
	cmd := exec.CommandContext(ctx, program) //nolint:gosec // the guest's owner provides the hook
	cmd.Dir, cmd.SysProcAttr = s.Root, &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL}
	if err := cmd.Run(); err != nil && ctx.Err() != nil {
		return fmt.Errorf("%s did not finish within %s; start its services in the background", ResumeHook, s.HookTimeout)
	} else if err != nil {
		return fmt.Errorf("%s failed: %w; run it in the guest to see its output", ResumeHook, err)
	}
	return nil
}

func (s *session) unfence(ctx context.Context) error {
	if s.System.Fenced() || s.owesResume() {
		// The lock ends a final backup whose connection is lost, which could otherwise fence the guest again.
		if lock, err := s.lock(ctx); err == nil {
			defer lock.Close() //nolint:errcheck // the file is empty
		}
		s.oweResume()
	}
	if err := s.System.Unfence(ctx); err != nil {
		return err
	}
	if err := s.resume(ctx); errors.Is(err, errRestarting) || errors.Is(err, errNotRestarted) {
		return err
	}
	return nil // a broken hook must not block an abort; each later backup tries it again and reports it
}
