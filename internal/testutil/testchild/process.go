// Package testchild runs the programs of a control plane as child processes that cannot outlive their parent.
package testchild

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
)

const (
	// StartTimeout limits the startup of each component. A normal start takes seconds, but the
	// machine may be heavily loaded.
	StartTimeout = 3 * time.Minute
	// stopTimeout is the time between SIGTERM and SIGKILL. It equals the Deployment's
	// terminationGracePeriodSeconds.
	stopTimeout = 90 * time.Second
	// Poll is the interval between checks while waiting for a condition.
	Poll = 50 * time.Millisecond
)

// Spawner starts processes that cannot outlive this program. The kernel kills such a process as
// soon as its parent thread exits. A single goroutine therefore starts all processes. That
// goroutine stays locked to its thread until the Spawner is closed.
type Spawner struct{ work chan func() }

// NewSpawner returns a Spawner, which the caller must close.
func NewSpawner() *Spawner {
	s := &Spawner{make(chan func())}
	go func() {
		runtime.LockOSThread() // The thread is never unlocked, so it exits with the goroutine.
		for f := range s.work {
			f()
		}
	}()
	return s
}

// Close kills the processes that are still running.
func (s *Spawner) Close() { close(s.work) }

// Process is a child process of the control plane. A goroutine waits for it to exit.
type Process struct {
	name, log string
	cmd       *exec.Cmd
	done      chan struct{} // closed after the process has exited and err is set
	err       error
}

// Start starts a program and appends its output to the log file.
func (s *Spawner) Start(name, log, binary string, args []string) (*Process, error) {
	out, err := os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	defer out.Close() //nolint:errcheck // the child has its own descriptor
	p := &Process{name: name, log: log, cmd: exec.Command(binary, args...), done: make(chan struct{})}
	p.cmd.Stdout, p.cmd.Stderr = out, out
	p.cmd.Dir = filepath.Dir(log)
	p.cmd.SysProcAttr = Attributes()
	// A separate process group keeps terminal signals away from the process, and allows killing its
	// children with it.
	p.cmd.SysProcAttr.Setpgid = true
	started := make(chan error)
	s.work <- func() { started <- p.cmd.Start() }
	if err := <-started; err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	go func() {
		defer close(p.done)
		p.err = p.cmd.Wait()
	}()
	return p, nil
}

// PID returns the process ID.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Handle returns the operating system's handle of the process.
func (p *Process) Handle() *os.Process { return p.cmd.Process }

// Done returns a channel that is closed when the process has exited.
func (p *Process) Done() <-chan struct{} { return p.done }

// Err waits for the process to exit, and returns nil if the exit code is 0.
func (p *Process) Err() error {
	<-p.done
	return p.err
}

// ExitError describes the exit status as an error, even if the exit code is 0.
func (p *Process) ExitError() error {
	if p.err == nil {
		return errors.New("exit status 0")
	}
	return p.err
}

// Signal sends a signal to the process. It does nothing if the process has exited.
func (p *Process) Signal(s syscall.Signal) { _ = p.cmd.Process.Signal(s) }

// Kill sends SIGKILL to the process group and waits for the process to exit.
func (p *Process) Kill() {
	_ = syscall.Kill(-p.PID(), syscall.SIGKILL) // The process may have exited already.
	<-p.done
}

// Stop shuts the process down with SIGTERM. It returns an error if the process had to be killed.
func (p *Process) Stop() error {
	p.Signal(syscall.SIGTERM)
	return p.AwaitEnd()
}

// AwaitEnd waits until the process exits. The process must already have received SIGTERM. AwaitEnd
// sends no second SIGTERM, because that would abort the graceful shutdown.
func (p *Process) AwaitEnd() error {
	select {
	case <-p.done:
		return nil
	case <-time.After(stopTimeout):
		p.Kill()
		return fmt.Errorf("%s did not end within %s after SIGTERM", p.name, stopTimeout)
	}
}

// Await calls check until it returns nil. If the process exits or the wait times out, the error
// includes the end of the process's log.
func (p *Process) Await(ctx context.Context, check func(context.Context) error) error {
	err := Eventually(ctx, func(ctx context.Context) error {
		select {
		case <-p.done:
			return fatal{fmt.Errorf("the process exited: %w", p.ExitError())}
		default:
			return check(ctx)
		}
	})
	if err != nil {
		return fmt.Errorf("%s is not ready: %w; the end of its log:\n%s", p.name, err, p.Tail(30))
	}
	return nil
}

type fatal struct{ error }

// Fatal returns an error that makes Eventually stop retrying.
func Fatal(err error) error { return fatal{err} }

// Eventually calls check until it returns nil or StartTimeout expires.
func Eventually(ctx context.Context, check func(context.Context) error) error {
	var last error
	ctx, cancel := context.WithTimeout(ctx, StartTimeout)
	defer cancel()
	err := wait.PollUntilContextCancel(ctx, Poll, true, func(ctx context.Context) (bool, error) {
		err := check(ctx)
		if f := (fatal{}); errors.As(err, &f) {
			return false, f.error
		}
		if err == nil || ctx.Err() == nil { // Keep the previous error if the timeout canceled this request.
			last = err
		}
		return err == nil, nil
	})
	if err != nil && last != nil && wait.Interrupted(err) {
		return last
	}
	return err
}

// Tail returns the last lines of the process's log for use in an error message.
func (p *Process) Tail(lines int) string {
	b, err := os.ReadFile(p.log)
	if err != nil {
		return err.Error()
	}
	all := bytes.Split(bytes.TrimSpace(b), []byte("\n"))
	return string(bytes.Join(all[max(0, len(all)-lines):], []byte("\n")))
}
