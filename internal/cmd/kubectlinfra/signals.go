package kubectlinfra

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"syscall"
)

// signalError is the cause of a context that a signal has canceled.
type signalError struct{ signal os.Signal }

func (e signalError) Error() string { return "received the signal " + e.signal.String() }

// SignalContext returns a context for [Run]. SIGINT, SIGTERM and SIGHUP cancel the context, and the
// context's cause identifies the signal. The command `kubectl infra run` needs the cause, because
// it releases its guest after Ctrl-C but not after a hangup.
func SignalContext(parent context.Context) (ctx context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(parent)
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	if !signal.Ignored(syscall.SIGHUP) { // nohup ignores it
		signal.Notify(signals, syscall.SIGHUP)
	}
	go func() {
		select {
		case s := <-signals:
			cancel(signalError{s})
		case <-ctx.Done():
		}
	}()
	return ctx, func() {
		signal.Stop(signals)
		cancel(nil)
	}
}

// canceledBy reports whether the signal has canceled a [SignalContext].
func canceledBy(ctx context.Context, s os.Signal) bool {
	return errors.Is(context.Cause(ctx), signalError{s})
}
