//go:build linux

package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/control"
)

// handle serves a request from a command in the guest.
func (a *Agent) handle(ctx context.Context, request control.Request, w io.Writer) error {
	switch request.Command {
	case control.Configure:
		if request.Configuration == nil {
			return errors.New("there is no configuration")
		}
		// The user data keeps running after the command has disconnected.
		status, err := a.configure(context.WithoutCancel(ctx), *request.Configuration)
		if err != nil {
			return err
		}
		return json.NewEncoder(w).Encode(status)
	case control.Status:
		status, err := a.status(ctx, request.Wait)
		if err != nil {
			return err
		}
		return json.NewEncoder(w).Encode(status)
	case control.Log:
		return a.copyLog(ctx, w, request.Wait)
	case control.Acknowledge:
		a.recordCaller(request)
		return a.acknowledge()
	case control.End:
		a.recordCaller(request)
		how := PoweredOff
		if request.Reboot {
			how = Rebooted
		}
		a.scheduleShutdown(how, request.Minutes)
		return nil
	case control.CancelEnd:
		return a.cancelShutdown()
	case control.Update:
		settings, err := a.update(request.Update)
		if err != nil {
			return err
		}
		return json.NewEncoder(w).Encode(settings)
	case control.Suspend:
		a.suspend()
		return nil
	case control.Abandon:
		return a.abandon()
	}
	return fmt.Errorf("unknown command %q", request.Command)
}

// status returns the status of the instance. If wait is true, it blocks until the user data has
// finished.
func (a *Agent) status(ctx context.Context, wait bool) (guest.Status, error) {
	for {
		a.mu.Lock()
		status, changed := guest.Status{Phase: guest.Unconfigured}, a.changed
		if a.instance != nil {
			status = a.instance.Status
		}
		a.mu.Unlock()
		if !wait || status.Finished() {
			return status, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return status, ctx.Err()
		}
	}
}

func (a *Agent) copyLog(ctx context.Context, w io.Writer, follow bool) error {
	a.mu.Lock()
	output := a.output
	a.mu.Unlock()
	if output == nil {
		return nil
	}
	var ended chan struct{}
	if follow {
		ended = make(chan struct{})
		go func() {
			defer close(ended)
			_, _ = a.status(ctx, true)
		}()
	}
	return output.Copy(ctx, w, ended)
}

// recordCaller records the sender of a request that can lead to a shutdown.
func (a *Agent) recordCaller(request control.Request) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.callers.add(request.Caller)
}

func (a *Agent) acknowledge() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.instance == nil || !a.instance.Status.Finished() {
		return errors.New("there is no result yet")
	}
	a.instance.Fetched = true
	a.notifyChange()
	return a.instance.save()
}
