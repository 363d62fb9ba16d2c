package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	guestclient "socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// routePortTimeout is how long a command waits for the service behind a route.
const routePortTimeout = 5 * time.Second

// PortWarnings returns a warning for each of the routes at whose port nothing listens. The receiver must be the client
// that serves ComputeContracts. It ignores a guest that it cannot reach, because the controller also watches these ports.
func (c *Client) PortWarnings(ctx context.Context, g DeclaredGuest, routes ...v1alpha1.Route) (warnings []string) {
	routes = slices.DeleteFunc(slices.Clone(routes), func(r v1alpha1.Route) bool { return r.Contract != g.Contract })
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
	var closed []v1alpha1.Route
	_ = poll(ctx, contractPollInterval, func(ctx context.Context) (bool, error) {
		if routes = closedRoutes(ctx, conn.DialPort, routes); ctx.Err() == nil {
			closed = routes
		}
		return len(routes) == 0 || !g.Deployment.IsProject(), nil // A project's service may have just started.
	})
	for _, r := range closed {
		warnings = append(warnings, fmt.Sprintf("%s leads to port %d, at which nothing listens yet: %s", r.Host, r.Port, advice))
	}
	return warnings
}

// closedRoutes checks all routes at once, because each open port takes a while to confirm.
func closedRoutes(ctx context.Context, dial guestclient.PortDialer, routes []v1alpha1.Route) (closed []v1alpha1.Route) {
	results := make([]error, len(routes))
	var checks sync.WaitGroup
	for i, r := range routes {
		checks.Go(func() { results[i] = guestclient.CheckListening(ctx, dial, int(r.Port)) })
	}
	checks.Wait()
	for i, r := range routes {
		if errors.Is(results[i], guestclient.ErrPortClosed) {
			closed = append(closed, r)
		}
	}
	return closed
}
