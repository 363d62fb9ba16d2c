package kubectlinfra

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/provision"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// newRequest returns `kubectl infra request`.
func newRequest(f *factory, s Streams) *cobra.Command {
	request := verb{"request", "requested", "Request contracts, which starts the search for a bidder", provision.SetState(v1alpha1.ContractRequested)}
	m := &contractCommand{verb: request, Streams: s}
	// The status does not show a release that the controller has not seen yet.
	var released []string
	m.check = func(ctx context.Context, c *client.Client, d *client.Deployment, contracts []string) error {
		if err := provision.CheckRequestable(ctx, c, d, contracts); err != nil {
			return fmt.Errorf("nothing was requested: %w", err)
		}
		for _, name := range contracts {
			if declared := d.Declared(name); declared != nil && declared.State == v1alpha1.ContractReleased {
				released = append(released, name)
			}
		}
		return nil
	}
	m.await = func(ctx context.Context, c *client.Client, d *client.Deployment, _ []string) error {
		return provision.AwaitReleaseCanceled(ctx, c, d, released)
	}
	return m.command(f)
}
