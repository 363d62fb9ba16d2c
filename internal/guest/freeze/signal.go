//go:build linux

package freeze

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"syscall"
	"time"
)

// pollInterval is the time between two checks of the processes or the lock.
const pollInterval = time.Millisecond

// send sends a signal. A process that has ended is not an error.
func send(pid int, signal syscall.Signal) error {
	if err := syscall.Kill(pid, signal); err != nil && !errors.Is(err, syscall.ESRCH) {
		return fmt.Errorf("failed to signal process %d: %w", pid, err)
	}
	return nil
}

// stopAll stops the user's processes, including those that start in the meantime.
//
// A child is stopped only after its parent has stopped, and continueAll uses the opposite order. A
// shell or sudo therefore never sees a stopped child, and does not move the child to the background.
// The order also lets a parent return from vfork, which waits for the child.
func (s *scope) stopAll(ctx context.Context) error {
	signaled := map[identity]bool{}
	// A process can fork after a scan has listed /proc, and stop before the scan reads its state.
	// Only a second scan finds that child.
	for quiet := 0; quiet < 2; {
		targets, err := s.targets()
		if err != nil {
			return err
		}
		var awaited []string
		running := map[int]bool{}
		for _, p := range targets {
			// A frozen process also receives the signal, so that it stops if its group thaws.
			if p.stopped() || signaled[p.identity] && p.frozen() {
				continue
			}
			running[p.PID] = true
			if running[p.parent] {
				continue
			}
			awaited, signaled[p.identity] = append(awaited, p.String()), true
			if err := send(p.PID, syscall.SIGSTOP); err != nil {
				return err
			}
		}
		if len(awaited) == 0 {
			quiet++
			if err := continueSpared(signaled, targets); err != nil {
				return err
			}
			continue
		}
		quiet = 0
		select {
		case <-ctx.Done():
			return &NotStoppedError{Processes: awaited, cause: context.Cause(ctx)}
		case <-time.After(pollInterval):
		}
	}
	return nil
}

// continueSpared continues the signaled processes that are no longer targets. A scan can mistake a
// command of the requester, because a process has no command line in the middle of exec.
func continueSpared(signaled map[identity]bool, targets []*process) error {
	spared := maps.Clone(signaled)
	for _, p := range targets {
		delete(spared, p.identity)
	}
	var errs []error
	for id := range spared {
		if p, ok := readProcess(procDir(id.PID)); ok && p.identity == id {
			errs = append(errs, send(id.PID, syscall.SIGCONT))
		}
	}
	return errors.Join(errs...)
}

// alreadyStopped returns the processes that the user has stopped, for example with Ctrl-Z.
func alreadyStopped() ([]identity, error) {
	all, err := readProcesses()
	var stopped []identity
	for _, p := range all {
		if p.state == 'T' {
			stopped = append(stopped, p.identity)
		}
	}
	return stopped, err
}

// continueAll continues every process that is not listed in except. It also signals processes that
// seem to run, because SIGCONT discards a pending SIGSTOP. It even signals the agent's commands,
// because a process can have become such a command after it received SIGSTOP.
func (s *scope) continueAll(except []identity) error {
	all, err := readProcesses()
	if err != nil {
		return err
	}
	var stopped []*process
	for _, p := range all {
		if p.PID != 1 && p.PID != s.agent && !p.kernel && !s.foreign(p) && !slices.Contains(except, p.identity) {
			stopped = append(stopped, p)
		}
	}
	slices.SortFunc(stopped, func(a, b *process) int { return b.depth - a.depth })
	var errs []error
	for _, p := range stopped {
		errs = append(errs, send(p.PID, syscall.SIGCONT))
	}
	return errors.Join(errs...)
}

// killAll kills the stopped processes in an order that lets none of them run.
//
// The kernel continues a process group when the group loses its parent or its terminal. killAll
// therefore kills whole groups, the jobs before their session's leader, and children before parents.
func killAll(targets []*process, spared map[int]bool) error {
	targets = slices.Clone(targets)
	slices.Reverse(targets)
	var errs []error
	for _, leaders := range []bool{false, true} {
		for _, p := range targets {
			if (p.group == p.session) != leaders {
				continue
			}
			pid := -p.group
			if p.group <= 1 || spared[p.group] {
				pid = p.PID
			}
			errs = append(errs, send(pid, syscall.SIGKILL))
		}
	}
	return errors.Join(errs...)
}
