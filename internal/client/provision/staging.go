package provision

import (
	"context"
	"fmt"
	"slices"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// AwaitStateObserved waits until the controller has observed the new state of the given contracts,
// or until client.StageTimeout has passed. It does not wait for their guests to end.
//
// The controller sees only the current state of a contract. If a request came before it has seen a staging, the contract
// would keep its guest, its outcome or its hold.
func AwaitStateObserved(ctx context.Context, c *client.Client, d *client.Deployment, contracts []string) error {
	observed := func(current *client.Deployment) (bool, error) {
		return current.Status.ObservedGeneration >= d.Meta.Generation, nil
	}
	needsReset := func(contract string) bool {
		phase := d.PhaseOf(contract)
		return phase != "" && phase != v1alpha1.ContractPhaseStaged
	}
	if d.Status.ObservedGeneration >= d.Meta.Generation || !slices.ContainsFunc(contracts, needsReset) {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, client.StageTimeout)
	defer cancel()
	err := c.AwaitGoal(ctx, d, client.Goal{Custom: observed})
	switch {
	case err == nil, client.IsAbsent(err): // Staging a contract can end an EphemeralInfra.
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("the controller has not confirmed the change of %s yet: check that the API server and the controller run", d.Describe())
	default:
		return err
	}
}
