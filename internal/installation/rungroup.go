package installation

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// runGroup runs components that depend on the ones that were started before them.
type runGroup struct {
	cancel context.CancelFunc
	// stops contains a function for each component, which stops it and returns its error.
	stops []func() error
}

// newRunGroup returns a group, and a context that is also canceled when one of its components stops by itself.
func newRunGroup(ctx context.Context) (context.Context, *runGroup) {
	ctx, cancel := context.WithCancel(ctx)
	return ctx, &runGroup{cancel: cancel}
}

// start runs a component until stop is called, even if ctx is canceled earlier.
func (g *runGroup) start(ctx context.Context, name string, run func(context.Context) error) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	done := make(chan error, 1)
	go func() {
		defer g.cancel()
		err := run(ctx)
		if err == nil && ctx.Err() == nil {
			err = errors.New("stopped unexpectedly")
		}
		if err != nil {
			err = fmt.Errorf("%s: %w", name, err)
		}
		done <- err
	}()
	g.stops = append(g.stops, func() error {
		cancel()
		return <-done
	})
}

// stop stops the components in reverse order, and returns their errors together with cause. It
// omits cause if cause is only the context cancellation that a failed component triggered.
func (g *runGroup) stop(cause error) error {
	g.cancel()
	var failures error
	for _, stop := range slices.Backward(g.stops) {
		failures = errors.Join(failures, stop())
	}
	if failures != nil && errors.Is(cause, context.Canceled) {
		return failures
	}
	return errors.Join(cause, failures)
}
