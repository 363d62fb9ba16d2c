// Package process starts programs and reaps all exited children, which is the duty of an init
// process. If other code used os/exec directly, it would conflict with the reaper, because only one
// caller can wait for a child.
package process

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"os/signal"
	"sync"
	"syscall"
)

// Table tracks the children of this process. A process must have only one Table, because a Table
// reaps all children.
type Table struct {
	mu       sync.Mutex
	children map[int]*Process
	empty    chan struct{} // closed when no child is left, including orphans; nil if no caller is waiting
}

// Process is a child that the Table has started.
type Process struct {
	Pid   int
	table *Table
	ended chan struct{}
	state syscall.WaitStatus
	// The interrupted field is set while the Table's lock is held, and before the channel named
	// ended is closed.
	interrupted bool
}

// NewTable returns an empty Table. Exits are detected only while Run is running.
func NewTable() *Table { return &Table{children: map[int]*Process{}} }

// Run reaps exited children until ctx is canceled.
func (t *Table) Run(ctx context.Context) {
	ended := make(chan os.Signal, 1)
	signal.Notify(ended, syscall.SIGCHLD)
	defer signal.Stop(ended)
	for {
		t.reap()
		select {
		case <-ended:
		case <-ctx.Done():
			return
		}
	}
}

// reap collects the exit status of all children that have exited. It discards the status of
// orphaned processes that this process has adopted.
func (t *Table) reap() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for {
		var state syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &state, syscall.WNOHANG, nil)
		if err == syscall.EINTR {
			continue
		}
		if err == syscall.ECHILD && t.empty != nil {
			close(t.empty)
			t.empty = nil
		}
		if err != nil || pid == 0 {
			return
		}
		if p := t.children[pid]; p != nil {
			delete(t.children, pid)
			p.state = state
			close(p.ended)
		}
	}
}

// Start starts cmd, whose streams must be files or nil. cmd.Wait must not be called.
func (t *Table) Start(cmd *exec.Cmd) (*Process, error) {
	t.mu.Lock() // hold the lock until the process is registered, because it may exit immediately
	defer t.mu.Unlock()
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	p := &Process{Pid: cmd.Process.Pid, table: t, ended: make(chan struct{})}
	t.children[p.Pid] = p
	return p, cmd.Process.Release()
}

// Empty returns a channel that is closed when no child is left.
func (t *Table) Empty() <-chan struct{} {
	t.mu.Lock()
	if t.empty == nil {
		t.empty = make(chan struct{})
	}
	empty := t.empty
	t.mu.Unlock()
	t.reap()
	return empty
}

// Ended is closed when the process has ended.
func (p *Process) Ended() <-chan struct{} { return p.ended }

// State waits until the process has exited, and returns its wait status.
func (p *Process) State() syscall.WaitStatus {
	<-p.ended
	return p.state
}

// Interrupted waits until the process has ended, and reports whether it was still running when
// [Table.SignalAll] was called.
func (p *Process) Interrupted() bool {
	<-p.ended
	return p.interrupted
}

// ExitCode returns the exit code as a shell reports it. For a process that a signal killed, that is
// 128 plus the signal number.
func (p *Process) ExitCode() int {
	state := p.State()
	if state.Signaled() {
		return 128 + int(state.Signal())
	}
	return state.ExitStatus()
}

// Signal sends sig to the process group. It sends nothing if the process has exited, because the
// PID may have been reused.
func (p *Process) Signal(sig syscall.Signal) error {
	p.table.mu.Lock()
	defer p.table.mu.Unlock()
	if p.table.children[p.Pid] != p {
		return os.ErrProcessDone
	}
	return syscall.Kill(-p.Pid, sig)
}

// Kill is like Signal with SIGTERM, but first kills the process itself, so that only the other members
// of its group can react.
func (p *Process) Kill() error {
	p.table.mu.Lock()
	defer p.table.mu.Unlock()
	if p.table.children[p.Pid] != p {
		return os.ErrProcessDone
	}
	return errors.Join(syscall.Kill(p.Pid, syscall.SIGKILL), syscall.Kill(-p.Pid, syscall.SIGTERM))
}

// SignalAll sends sig to the guest's processes. If the caller is the init process, every process
// receives the signal. Otherwise only the process groups that the Table has started receive it.
func (t *Table) SignalAll(sig syscall.Signal) error {
	t.reap() // a process that has already exited is not interrupted
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range t.children {
		p.interrupted = true
	}
	if os.Getpid() == 1 {
		return syscall.Kill(-1, sig)
	}
	var errs []error
	for pid := range t.children {
		errs = append(errs, syscall.Kill(-pid, sig))
	}
	return errors.Join(errs...)
}
