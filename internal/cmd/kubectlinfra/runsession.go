package kubectlinfra

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/term"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/wait"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/util/printable"
)

const (
	// The delay between two logins doubles from firstRetryDelay to maxRetryDelay.
	firstRetryDelay, maxRetryDelay = 250 * time.Millisecond, 5 * time.Second
	// requestTimeout limits the API requests of one login. A connection can hang after the machine has slept.
	requestTimeout = 15 * time.Second
)

// runSession is the shell or command of `kubectl infra run`, including its reconnections.
type runSession struct {
	Streams
	options           *runOptions
	client, contracts *client.Client
	target            client.Target
	progress          *progress
	command           []string
	// ttl is the guest's current lifetime as a time.Duration.
	ttl atomic.Int64

	// The keep field is true if a session may still be running in the guest. The guest must then
	// not be released. A session counts as running from the moment it may have started until it
	// exits or the user interrupts it.
	keep bool
}

// outcome is how one run of ssh ended.
type outcome int

const (
	// exited means that the shell or command has reported its exit code.
	exited outcome = iota
	// lost means that the shell or command may have started, and that its result is unknown.
	lost
	// canceled means that the user has interrupted the session.
	canceled
	// Both "unavailable" and "refused" mean that no shell or command has started. The login is
	// retried only after "unavailable".
	unavailable
	refused
)

// run starts the shell or command in the deployment's guest, which must be ready. If the login
// fails before the shell or command starts, the login is retried. If the connection is lost later,
// only an interactive shell is reconnected.
func (r *runSession) run(ctx context.Context, d *client.Deployment) error {
	interactive := len(r.command) == 0 && r.atTerminal()
	if interactive {
		var stop func()
		ctx, stop = r.watchTerminal(ctx)
		defer stop()
	}
	deadline, delay := time.Now().Add(r.options.timeout), firstRetryDelay
	for {
		started := time.Now()
		how, err := r.connect(ctx, d)
		// Keep the guest if the user's terminal is gone, even if the shell has exited. Closing a
		// terminal can make the shell exit. SIGTERM also counts as a lost terminal, because a
		// desktop sends that signal during shutdown.
		detached := canceledBy(ctx, syscall.SIGHUP) || interactive && (!r.atTerminal() || canceledBy(ctx, syscall.SIGTERM))
		switch {
		case how == refused || how == unavailable:
		case detached:
			r.keep = true
			return &exit{code: sshFailed}
		case how == exited:
			r.keep = false
			return err
		case how == canceled: // keep is unchanged, so Ctrl-C during a reconnection keeps the guest.
			return &exit{code: interrupted}
		default:
			r.keep, deadline = true, time.Now().Add(r.options.timeout)
			if time.Since(started) > maxRetryDelay {
				delay = firstRetryDelay
			}
		}
		if current, ended := r.refresh(ctx); ended != nil {
			r.keep = false
			return &exit{code: sshFailed, err: ended}
		} else if current != nil {
			d = current
		}
		switch {
		case how == refused || how == lost && !interactive || time.Now().After(deadline):
			return err
		case how == lost:
			fmt.Fprintln(r.Err, "The connection to the guest was lost. Reconnecting with a new shell; press Ctrl-C to stop and keep the guest.")
		default:
			r.progress.showIfLasting(strings.TrimPrefix(errorMessage(err), "error: "))
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(delay):
		}
		delay = min(2*delay, maxRetryDelay)
	}
}

// atTerminal reports whether standard input is a terminal that has not been closed.
func (r *runSession) atTerminal() bool {
	f, ok := r.In.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// watchTerminal returns a context that ends as after SIGHUP when the terminal is closed. The signal
// itself is not enough, because this process and ssh ignore it if their parent did.
func (r *runSession) watchTerminal(ctx context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	go wait.Until(func() {
		if !r.atTerminal() {
			cancel(signalError{syscall.SIGHUP})
		}
	}, time.Second, ctx.Done())
	return ctx, func() { cancel(nil) }
}

// connect runs ssh once. It requests a new certificate each time, because a certificate expires after minutes.
func (r *runSession) connect(ctx context.Context, d *client.Deployment) (outcome, error) {
	requests, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	l, err := newSSHLogin(requests, r.contracts, client.DeclaredGuest{Deployment: d, Contract: client.GuestContract})
	switch {
	case client.IsOutage(err):
		return unavailable, err
	case err != nil:
		return refused, err
	}
	defer l.close() //nolint:errcheck // the certificate expires, and the session's result matters more
	r.progress.show("")

	path := filepath.Join(l.dir, "log")
	terminal := slices.Repeat([]string{"-t"}, min(max(r.options.terminal, 0), 2))
	// ssh uses the first value that it gets for a setting, so LogLevel must come before the login's
	// options.
	err = r.raw().run(ctx, "ssh", slices.Concat(terminal, []string{"-E", path, "-o", "LogLevel=DEBUG1"}, l.options(), []string{"--", l.Address}, r.command))
	text, _ := os.ReadFile(path) // see sshLog for the meaning of an empty log
	log := parseSSHLog(text)
	result, ran := errors.AsType[*exit](err)
	failure := func(fallback string) error {
		if messages := log.errors(); len(messages) > 0 {
			fallback += ": " + printable.Line(messages[len(messages)-1])
		}
		return &exit{code: sshFailed, err: errors.New(fallback)}
	}
	switch {
	case err == nil, ran && !result.killed && (result.code != sshFailed || log.exitedWith255()):
		return exited, err
	case !ran:
		return refused, err
	case log.neverLoggedIn() && log.permanent():
		return refused, l.explain(ctx, &exit{code: sshFailed, err: fmt.Errorf("failed to log in: %s", strings.Join(log.errors(), "\n"))})
	case log.neverLoggedIn():
		return unavailable, cmp.Or(l.serverFailure(), failure("failed to connect to the guest"))
	case ctx.Err() != nil || log.interrupted():
		return canceled, err
	case log.hungUp(): // This process can notice the exit of ssh before its own signal.
		return lost, &exit{code: interrupted}
	}
	if out, ok := r.rawOut.(*os.File); ok && log.signaled() && isBrokenPipe(out) {
		return exited, &exit{code: brokenPipe}
	}
	return lost, failure("the result of the session is unknown, because the connection was lost, the guest stopped or a signal killed the command")
}

// refresh reads the deployment again. It returns an error only if the guest has certainly ended. If
// the deployment cannot be read, both results are nil.
func (r *runSession) refresh(ctx context.Context) (d *client.Deployment, ended error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	d, err := r.client.Deployment(ctx, r.target)
	gone := apierrors.IsNotFound(err) && !apierrors.IsUnexpectedServerError(err) ||
		err == nil && (d.Meta.DeletionTimestamp != nil || client.EndedError(d, client.GuestContract) != nil)
	switch {
	case !r.Clock.Now().Before(r.expiry().Add(-time.Second)) && (gone || err == nil):
		return nil, fmt.Errorf("the guest reached its lifetime of %s: to keep a guest longer, specify a longer --ttl", r.lifetime())
	case gone:
		return nil, errors.New("the guest has ended: it was powered off, deleted, or ended by its host")
	}
	return d, nil
}
