package installation

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// runGroup runs a sequence of components. Each component may depend on the components that were
// started before it.
type runGroup struct {
	cancel context.CancelFunc
	// stops contains one function for each component. The function stops the component and returns
	// the component's error.
	stops []func() error
}

// newRunGroup returns a new group and a child of ctx. The child context is canceled if a component
// of the group stops by itself.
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

// stop stops the components in reverse order, and returns their errors joined with the given cause.
// When a component fails, it cancels the group's context. If the cause is merely that cancellation,
// only the components' errors are returned.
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
