package client

import (
	"context"
	"fmt"
	"time"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/util/find"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// storagePatience is how long AwaitService waits for a backup storage that has failed.
const storagePatience = 2 * time.Minute

// AwaitStaged waits until the controller has seen that a contract is staged.
func (c *Client) AwaitStaged(ctx context.Context, g DeclaredGuest) error {
	ctx, cancel := context.WithTimeout(ctx, StageTimeout)
	defer cancel()
	err := c.AwaitGoal(ctx, g.Deployment.Target, "", Goal{Custom: func(d *Deployment) (bool, error) {
		return d.Status.ObservedGeneration >= g.Deployment.Meta.Generation && d.PhaseOf(g.Contract) == v1alpha1.ContractPhaseStaged, nil
	}})
	if err != nil {
		return fmt.Errorf("contract %s is not Staged yet: check that the controller runs (%w)", g.Contract, err)
	}
	return nil
}

// AwaitService waits until a contract's guest has its data and passes its checks, and returns its status.data.restored.
// The caller has just read the backup storage, so a failure of that storage is probably temporary.
func (c *Client) AwaitService(ctx context.Context, g DeclaredGuest, o *DataOptions) (string, error) {
	p, err := c.FollowGuest(ctx, g, o, func(p *GuestPair) (Progress, error) {
		progress, err := ReplacementOf(p, func(*v1alpha1.ComputeContract) bool { return true })
		if progress.Ready {
			progress, err = StartOf(p.Current)
		}
		if progress.Ready && !p.Deployment.HasGuest(g.Contract) {
			progress = Progress{Step: "Waiting for the controller"}
		}
		if p.Current != nil && compute.Reason(p.Current, v1alpha1.ConditionRestored) == v1alpha1.ReasonStorageUnavailable {
			progress.patience = storagePatience
		}
		return progress, err
	})
	if err != nil {
		return "", err
	}
	return compute.Data(p.Current).Restored, nil
}

// AwaitGuestStart waits until a contract's first guest has its data and its Secret. It does not wait for checks.
func (c *Client) AwaitGuestStart(ctx context.Context, g DeclaredGuest, o *DataOptions) (*Deployment, error) {
	p, err := c.FollowGuest(ctx, g, o, func(p *GuestPair) (Progress, error) {
		if p.Running() {
			return Progress{Ready: true}, nil
		}
		return ReplacementOf(p, func(*v1alpha1.ComputeContract) bool { return true })
	})
	if err != nil {
		return nil, err
	}
	return p.Deployment, nil
}

// AwaitContractReady waits until one guest of a deployment is ready, whatever the state of the others.
func (c *Client) AwaitContractReady(ctx context.Context, g DeclaredGuest, o *DataOptions) (*Deployment, error) {
	p, err := c.FollowGuest(ctx, g, o, func(p *GuestPair) (Progress, error) {
		progress, err := ReplacementOf(p, func(*v1alpha1.ComputeContract) bool { return true })
		if err != nil || !progress.Ready {
			return progress, err
		}
		if find.First(p.Deployment.Status.Contracts, func(s v1alpha1.ContractStatus) bool { return s.Name == g.Contract }).Phase != v1alpha1.ContractPhaseDeployed {
			return Progress{Step: "Applying the user data"}, nil
		}
		return StartOf(p.Current)
	})
	if err != nil {
		return nil, err
	}
	return p.Deployment, nil
}

// StageTimeout is how long a command waits for the controller to stage a contract.
const StageTimeout = 30 * time.Second
