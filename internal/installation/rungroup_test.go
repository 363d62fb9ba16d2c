package installation

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFailedComponentStopsTheOthersInReverseOrder(t *testing.T) {
	ctx, g := newRunGroup(t.Context())
	var stopped []string
	for _, name := range []string{"server", "controller"} {
		g.start(ctx, name, func(ctx context.Context) error {
			<-ctx.Done()
			stopped = append(stopped, name)
			return nil
		})
	}
	g.start(ctx, "task", func(context.Context) error { return nil })
	<-ctx.Done()
	require.EqualError(t, g.stop(ctx.Err()), "task: stopped unexpectedly")
	require.Equal(t, []string{"controller", "server"}, stopped)
}
