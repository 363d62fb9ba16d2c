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

// awaitStaging waits until the controller has seen that contracts are staged. A failed wait is an error,
// because a request that follows could cancel the staging.
func (f *factory) awaitStaging(ctx context.Context, c *client.Client, d *client.Deployment, contracts []string) error {
	stop := f.reportIfSlow("Waiting for the controller")
	err := provision.AwaitStateObserved(ctx, c, d, contracts)
	stop()
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return &exit{code: interrupted, err: errors.New("interrupted: the change is saved, but the controller may not have seen it yet; before a request, run the command again")}
	default:
		return fmt.Errorf("the change is saved, but a request can cancel it until the controller has seen it, so run the command again before a request: %w", err)
	}
}
