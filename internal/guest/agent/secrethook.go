//go:build linux

package agent

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"syscall"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/setup"
)

const (
	secretHookTimeout = 5 * time.Minute
	// The delay before a failed hook runs again doubles within these limits.
	minHookDelay, maxHookDelay = 2 * time.Second, time.Minute
)

// oweSecretHook records that the hook is due, if the guest has one. The caller holds the lock.
func (a *Agent) oweSecretHook() {
	if _, err := os.Lstat(guest.SecretHookPath); errors.Is(err, fs.ErrNotExist) {
		return
	}
	a.secretChanges++
	a.instance.SecretHook = cmp.Or(a.instance.SecretHook, guest.HookDue)
	if err := a.instance.save(); err != nil { // A full disk must not keep a Secret from being revoked.
		a.log.Error(err, "Failed to store that the hook is due", "hook", guest.SecretHookPath)
	}
	a.notifyChange()
}

// runSecretHooks runs the hook whenever it is due, until ctx is canceled.
func (a *Agent) runSecretHooks(ctx context.Context) {
	for delay := minHookDelay; ctx.Err() == nil; {
		a.mu.Lock()
		i, changes, changed := a.instance, a.secretChanges, a.changed
		due := i != nil && i.SecretHook != ""
		a.mu.Unlock()
		var retry <-chan time.Time
		if _, err := os.Stat(guest.FreezeRecord); due && err == nil { // The guest is paused or fenced.
			retry = time.After(minHookDelay)
		} else if due && !a.runSecretHook(ctx, i, changes) {
			retry, delay = time.After(delay), min(2*delay, maxHookDelay)
		} else {
			delay = minHookDelay
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-retry:
		}
	}
}

// runSecretHook runs the hook once, and stores the result. The hook stays due if the Secrets have changed meanwhile.
func (a *Agent) runSecretHook(ctx context.Context, i *instance, changes int) (succeeded bool) {
	succeeded = a.executeSecretHook(ctx)
	a.mu.Lock()
	defer a.mu.Unlock()
	was := i.SecretHook
	if !succeeded {
		i.SecretHook = guest.HookFailed
	} else if changes == a.secretChanges {
		i.SecretHook = ""
	}
	if i.SecretHook != was {
		if err := i.save(); err != nil {
			a.log.Error(err, "Failed to store the result of the hook", "hook", guest.SecretHookPath)
		}
	}
	return succeeded
}

// executeSecretHook discards the hook's output, which can contain a Secret. The services that the hook starts
// must not inherit a pipe either.
func (a *Agent) executeSecretHook(ctx context.Context) (succeeded bool) {
	if _, err := os.Lstat(guest.SecretHookPath); errors.Is(err, fs.ErrNotExist) {
		return true
	}
	p, err := a.processes.Start(&exec.Cmd{
		Path: guest.SecretHookPath, Args: []string{guest.SecretHookPath}, Dir: "/", Env: setup.Environment(), SysProcAttr: &syscall.SysProcAttr{Setsid: true},
	})
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, secretHookTimeout)
	defer cancel()
	select {
	case <-p.Ended():
		return p.ExitCode() == 0
	case <-ctx.Done():
		_ = p.Signal(syscall.SIGKILL) // it may just have exited
		return false
	}
}
