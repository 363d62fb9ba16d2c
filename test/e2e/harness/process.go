package harness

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

// spawner starts processes that cannot outlive the test binary. The kernel kills such a process as
// soon as its parent thread exits. A single goroutine therefore starts all processes. That
// goroutine stays locked to its thread until the spawner is closed.
type spawner struct{ work chan func() }

func newSpawner() *spawner {
	s := &spawner{make(chan func())}
	go func() {
		runtime.LockOSThread() // The thread is never unlocked, so it exits with the goroutine.
		for f := range s.work {
			f()
		}
	}()
	return s
}

func (s *spawner) close() { close(s.work) }

// Process is a child process of the control plane. A goroutine waits for it to exit.
type Process struct {
	name, log string
	cmd       *exec.Cmd
	done      chan struct{} // closed after the process has exited and err is set
	err       error
}

// start starts a program and appends its output to the log file.
func (s *spawner) start(name, log, binary string, args []string) (*Process, error) {
	out, err := os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	defer out.Close() //nolint:errcheck // the child has its own descriptor
	p := &Process{name: name, log: log, cmd: exec.Command(binary, args...), done: make(chan struct{})}
	p.cmd.Stdout, p.cmd.Stderr = out, out
	p.cmd.Dir = filepath.Dir(log)
	// A separate process group keeps terminal signals away from the process, and allows killing its
	// children with it.
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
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

// Done returns a channel that is closed when the process has exited.
func (p *Process) Done() <-chan struct{} { return p.done }

// Err waits for the process to exit, and returns nil if the exit code is 0.
func (p *Process) Err() error {
	<-p.done
	return p.err
}

// exitError describes the exit status as an error, even if the exit code is 0.
func (p *Process) exitError() error {
	if p.err == nil {
		return errors.New("exit status 0")
	}
	return p.err
}

// Signal sends a signal to the process. It does nothing if the process has exited.
func (p *Process) Signal(s syscall.Signal) { _ = p.cmd.Process.Signal(s) }

// kill sends SIGKILL to the process group and waits for the process to exit.
func (p *Process) kill() {
	_ = syscall.Kill(-p.PID(), syscall.SIGKILL) // The process may have exited already.
	<-p.done
}

// stop shuts the process down with SIGTERM. It returns an error if the process had to be killed.
func (p *Process) stop() error {
	p.Signal(syscall.SIGTERM)
	return p.awaitEnd()
}

// awaitEnd waits until the process exits. The process must already have received SIGTERM. awaitEnd
// sends no second SIGTERM, because that would abort the graceful shutdown.
func (p *Process) awaitEnd() error {
	select {
	case <-p.done:
		return nil
	case <-time.After(stopTimeout):
		p.kill()
		return fmt.Errorf("%s did not end within %s after SIGTERM", p.name, stopTimeout)
	}
}

// await calls check until it returns nil. If the process exits or the wait times out, the error
// includes the end of the process's log.
func (p *Process) await(ctx context.Context, check func(context.Context) error) error {
	err := eventually(ctx, func(ctx context.Context) error {
		select {
		case <-p.done:
			return fatal{fmt.Errorf("the process exited: %w", p.exitError())}
		default:
			return check(ctx)
		}
	})
	if err != nil {
		return fmt.Errorf("%s is not ready: %w; the end of its log:\n%s", p.name, err, tail(p.log, 30))
	}
	return nil
}

// fatal wraps an error to make eventually() stop retrying.
type fatal struct{ error }

// eventually calls check until it returns nil or startTimeout expires.
func eventually(ctx context.Context, check func(context.Context) error) error {
	var last error
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	err := wait.PollUntilContextCancel(ctx, poll, true, func(ctx context.Context) (bool, error) {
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

// tail returns the last lines of a file for use in an error message.
func tail(file string, lines int) string {
	b, err := os.ReadFile(file)
	if err != nil {
		return err.Error()
	}
	all := bytes.Split(bytes.TrimSpace(b), []byte("\n"))
	return string(bytes.Join(all[max(0, len(all)-lines):], []byte("\n")))
}
