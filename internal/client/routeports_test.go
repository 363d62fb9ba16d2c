package client

import (
	"context"
	"net"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	guestclient "socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestAClosedPortIsFoundAfterManyOpenOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), routePortTimeout)
		defer cancel()
		dial := func(_ context.Context, port int) (net.Conn, error) {
			if port == 81 {
				return nil, guestclient.ErrPortClosed
			}
			conn, _ := net.Pipe()
			return conn, nil
		}
		closed := v1alpha1.Route{Port: 81}
		routes := append(slices.Repeat([]v1alpha1.Route{{Port: 80}}, v1alpha1.MaxRoutes-1), closed)
		require.Equal(t, []v1alpha1.Route{closed}, closedRoutes(ctx, dial, routes))
		require.NoError(t, ctx.Err())
	})
}
