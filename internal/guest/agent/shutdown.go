//go:build linux

package agent

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/freeze"
	"socialweb.computer/infra-apiserver/internal/guest/setup"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
)

// These timeouts limit each step of a shutdown.
const (
	finishTime     = 5 * time.Second                  // for user data that requested the shutdown to finish
	fetchTime      = 30 * time.Second                 // for the requester to fetch the result
	callerTime     = 3 * time.Second                  // for the commands that requested the shutdown to exit
	termTime       = guest.ShutdownTimeout - killTime // for processes to exit after SIGTERM
	killTime       = 5 * time.Second                  // for processes to exit after SIGKILL
	exitStatusTime = time.Second                      // for SSH sessions to report their exit status
)

// errPowerOff and errReboot are the causes with which a shutdown cancels the user data.
var (
	errPowerOff = &shutdownError{"power-off"}
	errReboot   = &shutdownError{"reboot"}
)

type shutdownError struct{ what string }

func (e *shutdownError) Error() string { return e.what }
func (e *shutdownError) Unwrap() error { return setup.ErrEnding }

// scheduleShutdown shuts the guest down after the given number of minutes. It replaces any
// previously scheduled shutdown.
func (a *Agent) scheduleShutdown(how ShutdownKind, minutes int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.planned != nil {
		a.planned.Stop()
		a.planned = nil
	}
	now := func() {
		select {
		case a.end <- how:
		default: // a shutdown has already been requested
		}
	}
	if minutes == 0 {
		now()
		return
	}
	a.planned = time.AfterFunc(time.Duration(minutes)*time.Minute, now)
}

// watchPowerOffSignals powers the guest off when the agent, as the init process, receives SIGUSR1
// or SIGUSR2. BusyBox's shell has built-in halt and poweroff commands that send these signals.
func (a *Agent) watchPowerOffSignals(ctx context.Context) {
	if os.Getpid() != 1 {
		return
	}
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGUSR1, syscall.SIGUSR2)
	defer signal.Stop(signals)
	select {
	case <-signals:
		a.scheduleShutdown(PoweredOff, 0)
	case <-ctx.Done():
	}
}

// cancelShutdown cancels a scheduled shutdown.
func (a *Agent) cancelShutdown() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.planned == nil || !a.planned.Stop() {
		return errors.New("no shutdown is scheduled")
	}
	a.planned = nil
	return nil
}

// abandon prepares a fenced guest for the killing of its processes. The user data ends as if the guest
// had been stopped, so the agent neither reports a killed script nor runs the next step.
func (a *Agent) abandon() error {
	if !freeze.Fenced() {
		return freeze.ErrNotFenced
	}
	_ = a.cancelShutdown() // fails if no shutdown is scheduled
	a.mu.Lock()
	if a.running != nil {
		a.running(context.Canceled)
	}
	a.mu.Unlock()
	a.setups.Wait()
	return nil
}

// shutDown shuts the guest down. If the guest is stopped from outside, ctx is already canceled, and
// shutDown does not wait for the user data or the requester.
func (a *Agent) shutDown(ctx context.Context, how ShutdownKind) error {
	causes := map[ShutdownKind]error{Stopped: context.Canceled, Rebooted: errReboot, PoweredOff: errPowerOff}
	a.await(ctx, finishTime, func() bool { return a.instance == nil || a.instance.Status.Finished() })
	a.mu.Lock()
	if a.running != nil {
		a.running(causes[how])
	}
	a.mu.Unlock()
	a.setups.Wait()
	if how == PoweredOff {
		a.await(ctx, fetchTime, func() bool {
			return a.instance == nil || a.instance.Fetched || a.instance.configuration.UserData == ""
		})
	}
	a.recordSecretAccess()
	a.mu.Lock()
	last, result := a.callers, guest.End{Reason: guest.ReasonPowerOff}
	if a.instance != nil {
		result.ExitCode = a.instance.Status.ExitCode
	}
	a.mu.Unlock()
	last.wait(callerTime)
	draining, stop := context.WithTimeout(ctx, exitStatusTime) // sshd has to report the exit status, too
	defer stop()
	a.openSSH.Drain(draining)
	a.endProcesses()
	closing, cancel := context.WithTimeout(context.Background(), exitStatusTime)
	defer cancel()
	a.server.Close(closing)
	a.Notify(guest.HostMessage{End: &result})
	if how != PoweredOff {
		return nil
	}
	return atomicfile.WriteJSON(filepath.Join(a.State, guest.EndFile), result, 0o644)
}

// await waits until the function ok returns true, the timeout expires or ctx is canceled. It holds
// the lock while it calls the function.
func (a *Agent) await(ctx context.Context, timeout time.Duration, ok func() bool) {
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	for {
		a.mu.Lock()
		done, changed := ok(), a.changed
		a.mu.Unlock()
		if done {
			return
		}
		select {
		case <-changed:
		case <-timer.C:
			return
		case <-ctx.Done():
			return
		}
	}
}

// endProcesses terminates all other processes in the guest. Those of a fenced guest must not run again,
// so they end together with the guest.
func (a *Agent) endProcesses() {
	if freeze.Fenced() {
		return
	}
	_ = a.processes.SignalAll(syscall.SIGTERM) // fails if no process is left
	_ = freeze.HangUpTerminals()               // SIGKILL follows
	if !a.awaitNoChildren(termTime) {
		_ = a.processes.SignalAll(syscall.SIGKILL)
		a.awaitNoChildren(killTime)
	}
}

// awaitNoChildren waits until all child processes have exited. It returns false if the timeout
// expires first.
func (a *Agent) awaitNoChildren(timeout time.Duration) bool {
	select {
	case <-a.processes.Empty():
		return true
	case <-time.After(timeout):
		return false
	}
}
