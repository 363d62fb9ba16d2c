// Package hosting runs the hosting controller with providers that are not part of infra-controller.
//
// The controller reconciles only the ManagedDeployments whose spec.provider names one of its providers.
// It can therefore run next to infra-controller, which continues to run the bidder.
package hosting

import (
	"context"

	"k8s.io/client-go/rest"

	controller "socialweb.computer/infra-apiserver/internal/controller/hosting"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// Config configures [Run].
type Config struct {
	// Server configures the client for the API server that stores the ManagedDeployments. It is required.
	Server *rest.Config
	// Providers maps values of spec.provider to implementations.
	Providers map[string]provider.Provider
	// Host identifies this machine, or the disk that holds the guests. It is required, and must be unique
	// and stable across restarts.
	Host string
	// Workspaces makes the controller manage all kcp workspaces, through the endpoints /clusters/<workspace>.
	Workspaces bool
}

// Run runs the controller until ctx is canceled. Guests keep running after it returns.
//
// Several processes can run at once without leader election, because each change to a deployment's
// guests requires a lease. The controller logs through the klog logger in ctx.
func Run(ctx context.Context, c Config) error {
	ctrl, err := controller.New(controller.Config{Server: c.Server, Providers: c.Providers, Host: c.Host, Workspaces: c.Workspaces})
	if err != nil {
		return err
	}
	return ctrl.Run(ctx)
}
