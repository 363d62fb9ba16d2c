package client

import (
	"context"
	"fmt"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/internal/util/find"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// GuestPair is a contract with its ComputeContracts. A contract has two of them during a move.
type GuestPair struct {
	DeclaredGuest
	// Spec is nil if the deployment does not declare the contract.
	Spec *v1alpha1.Contract
	// Current is nil if the contract has no ComputeContract. Next is nil unless a move is in progress.
	Current, Next *v1alpha1.ComputeContract
}

// Pair reads the ComputeContracts of a contract. The receiver must be the client that serves them.
func (c *Client) Pair(ctx context.Context, g DeclaredGuest) (p *GuestPair, err error) {
	read := func(requests []v1alpha1.ContractRequest, superseded bool) (*v1alpha1.ComputeContract, error) {
		r := find.First(requests, func(r v1alpha1.ContractRequest) bool {
			return r.Contract == g.Contract && (superseded || !r.Superseded)
		})
		if r.UID == "" {
			return nil, nil
		}
		cc, err := c.ComputeContract(ctx, r.ComputeContract)
		if IsAbsent(err) || err == nil && cc.UID != r.UID {
			return nil, nil
		}
		return cc, err
	}
	p = &GuestPair{DeclaredGuest: g, Spec: g.Deployment.Declared(g.Contract)}
	if p.Current, err = read(g.Deployment.Status.Requests, true); err == nil {
		p.Next, err = read(g.Deployment.Status.Replacements, false)
	}
	return p, err
}

// CachedPair is like Pair, but first reads the deployment again from the server's cache. The last argument serves the ComputeContracts.
func (c *Client) CachedPair(ctx context.Context, g DeclaredGuest, contracts *Client) (p *GuestPair, err error) {
	if g.Deployment, err = c.cachedDeployment(ctx, g.Deployment); err != nil {
		return nil, err
	}
	return contracts.Pair(ctx, g)
}

// DeclaredPair is like Pair, but fails if the deployment does not declare the contract.
func (c *Client) DeclaredPair(ctx context.Context, g DeclaredGuest) (*GuestPair, error) {
	if g.Deployment.Declared(g.Contract) == nil {
		return nil, NoSuchContract(g.Deployment, fmt.Sprintf("%q", g.Contract))
	}
	return c.Pair(ctx, g)
}

// Running reports whether the contract has a guest that is not ending.
func (p *GuestPair) Running() bool {
	return p.Current != nil && p.Current.Status.Phase == v1alpha1.ComputeHeld && !p.Current.Spec.Release
}

// WantsGuest reports whether the contract has a guest, or gets one without a further request.
func (p *GuestPair) WantsGuest() bool {
	return p.Spec != nil && p.Spec.State == v1alpha1.ContractRequested && p.Deployment.Meta.DeletionTimestamp == nil &&
		p.Deployment.PhaseOf(p.Contract) != v1alpha1.ContractPhaseReleased && !view.HasEnded(p.Deployment)
}

// Unavailable returns an error if the requester cannot reach a guest to back it up.
func (g DeclaredGuest) Unavailable(cc *v1alpha1.ComputeContract) error {
	switch {
	case compute.Suspended(cc):
		return fmt.Errorf("only a running guest can be backed up: %w", StoppedError(cc))
	case compute.Stopped(cc):
		return fmt.Errorf("only a running guest can be backed up, so run `kubectl infra start %s` first: the guest is stopped", g.Args())
	case compute.Unreachable(cc):
		return fmt.Errorf("the guest does not answer SSH, so it cannot be backed up: run `kubectl infra restart %s`; to give up the changes "+
			"since the last backup, run `kubectl infra stage %[1]s --skip-backup`, and request the contract again", g.Args())
	}
	return nil
}

// Remembered returns what the deployment's status remembers of the contract's backups.
func (g DeclaredGuest) Remembered() v1alpha1.ContractDataStatus {
	return find.First(g.Deployment.Status.Data, func(s v1alpha1.ContractDataStatus) bool { return s.Contract == g.Contract })
}

// Backups returns the backups that the status of the contract's objects lists, newest first.
func (p *GuestPair) Backups() []v1alpha1.Backup {
	for _, cc := range []*v1alpha1.ComputeContract{p.Next, p.Current} {
		if data := compute.Data(cc); len(data.Backups) > 0 && cc.Spec.DataRole != v1alpha1.DataStandby && !cc.Status.Phase.Finished() {
			return data.Backups
		}
	}
	return p.Remembered().Backups
}
