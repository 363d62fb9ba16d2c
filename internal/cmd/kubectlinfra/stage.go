package kubectlinfra

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/provision"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// newStage returns `kubectl infra stage`.
func newStage(f *factory, s Streams) *cobra.Command {
	stage := verb{"stage", "staged", "Stage contracts, which releases their guests and lets you request them again", provision.SetState(v1alpha1.ContractStaged)}
	wait := true
	m := &contractCommand{verb: stage, Streams: s}
	m.await = func(ctx context.Context, c *client.Client, d *client.Deployment, contracts []string) error {
		if !wait {
			return nil
		}
		return f.awaitStaging(ctx, c, d, contracts)
	}
	cmd := m.command(f)
	cmd.Flags().BoolVar(&wait, "wait", wait, "Wait up to 30 seconds until the controller has seen the change, so that a request afterwards gets a new guest.")
	return cmd
}

// awaitStaging waits until the controller has seen that contracts are staged. The change is already
// saved, so a failed wait is only a warning. An interruption is an error, so that a script stops.
func (f *factory) awaitStaging(ctx context.Context, c *client.Client, d *client.Deployment, contracts []string) error {
	stop := f.reportIfSlow("Waiting for the controller")
	err := provision.AwaitStagingObserved(ctx, c, d, contracts)
	stop()
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return &exit{code: interrupted, err: errors.New("interrupted: the change is saved, but the controller may not have seen it yet; before a request, run the command again")}
	default:
		fmt.Fprintf(f.warnings, "Warning: %v; the change is saved, but a request can cancel the staging until the controller has seen it\n", err)
		return nil
	}
}
