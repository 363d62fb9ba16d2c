package agent

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/setup"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
)

// Times of an end: how long others may take, each at most.
const (
	finishTime = 5 * time.Second  // user data that ends the guest, to end itself
	fetchTime  = 30 * time.Second // the requester, to fetch the result
	quietTime  = 3 * time.Second  // whoever said that the guest shall end, to be told so
	termTime   = 5 * time.Second  // processes, to end when they are told
	tellTime   = time.Second      // sessions, to say how theirs ended
)

// errPowerOff and errReboot are the causes by which user data ends with the guest.
var (
	errPowerOff = &shutdownError{"power-off"}
	errReboot   = &shutdownError{"reboot"}
)

type shutdownError struct{ what string }

func (e *shutdownError) Error() string { return e.what }
func (e *shutdownError) Unwrap() error { return setup.ErrEnding }

// endIn ends the guest in some minutes, in place of an end that was planned before.
func (a *Agent) endIn(how ShutdownKind, minutes int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.planned != nil {
		a.planned.Stop()
		a.planned = nil
	}
	now := func() {
		select {
		case a.end <- how:
		default: // it is ending
		}
	}
	if minutes == 0 {
		now()
		return
	}
	a.planned = time.AfterFunc(time.Duration(minutes)*time.Minute, now)
}

// hearPowerOff ends the guest when its init is told so by the signals of busybox, whose shell
// knows a poweroff and a halt of its own.
func (a *Agent) hearPowerOff(ctx context.Context) {
	if os.Getpid() != 1 {
		return
	}
	told := make(chan os.Signal, 1)
	signal.Notify(told, syscall.SIGUSR1, syscall.SIGUSR2)
	defer signal.Stop(told)
	select {
	case <-told:
		a.endIn(PoweredOff, 0)
	case <-ctx.Done():
	}
}

// cancelEnd forgets an end that was planned.
func (a *Agent) cancelEnd() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.planned == nil || !a.planned.Stop() {
		return errors.New("no shutdown is scheduled")
	}
	a.planned = nil
	return nil
}

// leave ends the guest. ctx is done when it was told to from outside: it is in a hurry then.
func (a *Agent) leave(ctx context.Context, how ShutdownKind) error {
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
	a.mu.Lock()
	last, result := a.callers, guest.End{Reason: guest.ReasonPowerOff}
	if a.instance != nil {
		result.ExitCode = a.instance.Status.ExitCode
	}
	a.mu.Unlock()
	last.wait(quietTime)
	draining, stop := context.WithTimeout(ctx, tellTime) // sshd has to report the exit status, too
	defer stop()
	a.openSSH.Drain(draining)
	a.endProcesses()
	told, cancel := context.WithTimeout(context.Background(), tellTime)
	defer cancel()
	a.server.Close(told)
	a.Notify(guest.HostMessage{End: &result})
	if how != PoweredOff {
		return nil
	}
	data, err := json.Marshal(result)
	if err != nil {
		return err
	}
	return atomicfile.Write(filepath.Join(a.State, guest.EndFile), data, 0o644)
}

// await waits until ok, which is called with the lock held, but no longer than most.
func (a *Agent) await(ctx context.Context, most time.Duration, ok func() bool) {
	late := time.NewTimer(most)
	defer late.Stop()
	for {
		a.mu.Lock()
		done, changed := ok(), a.changed
		a.mu.Unlock()
		if done {
			return
		}
		select {
		case <-changed:
		case <-late.C:
			return
		case <-ctx.Done():
			return
		}
	}
}

// endProcesses ends what else runs in the guest. Shells of people don't mind SIGTERM.
func (a *Agent) endProcesses() {
	_ = a.processes.SignalAll(syscall.SIGTERM) // there may be none any more
	_ = a.processes.SignalAll(syscall.SIGHUP)
	if !a.alone(termTime) {
		_ = a.processes.SignalAll(syscall.SIGKILL)
		a.alone(termTime)
	}
}

// alone waits until nothing else runs.
func (a *Agent) alone(most time.Duration) bool {
	select {
	case <-a.processes.Empty():
		return true
	case <-time.After(most):
		return false
	}
}
