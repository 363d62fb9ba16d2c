package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	guestclient "socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// routePortTimeout is how long a command waits for the service behind a route.
const routePortTimeout = 5 * time.Second

// PortWarnings returns a warning for each of the routes at whose port nothing listens. The receiver must be the client
// that serves ComputeContracts. It ignores a guest that it cannot reach, because the controller also watches these ports.
func (c *Client) PortWarnings(ctx context.Context, g DeclaredGuest, routes ...v1alpha1.Route) (warnings []string) {
	if len(routes) == 0 || !g.Deployment.HasGuest(g.Contract) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, routePortTimeout)
	defer cancel()
	conn, err := c.Dial(ctx, g)
	if err != nil {
		return nil
	}
	defer conn.Close() //nolint:errcheck // the result is known
	advice := "start the service, or correct the port"
	if g.Deployment.IsProject() {
		advice = "a route requires the first number of an entry in ports, and the service must listen at the second, on 0.0.0.0"
	}
	_ = poll(ctx, contractPollInterval, func(ctx context.Context) (bool, error) {
		var closed []string
		for _, r := range routes {
			if r.Contract == g.Contract && errors.Is(guestclient.CheckListening(ctx, conn.DialPort, int(r.Port)), guestclient.ErrPortClosed) {
				closed = append(closed, fmt.Sprintf("%s leads to port %d, at which nothing listens yet: %s", r.Host, r.Port, advice))
			}
		}
		if ctx.Err() == nil {
			warnings = closed
		}
		return len(closed) == 0 || !g.Deployment.IsProject(), nil // A project's service may have just started.
	})
	return warnings
}
