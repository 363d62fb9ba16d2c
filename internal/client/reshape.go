package client

import (
	"cmp"
	"context"
	"slices"

	"k8s.io/apimachinery/pkg/api/equality"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Reshape saves an edit of a contract's size, host or ports, and waits for the new guest if it requires one.
func (c *Client) Reshape(ctx context.Context, g DeclaredGuest, edited *v1alpha1.Contract, o *DataOptions) (*DataResult, error) {
	p, err := o.Contracts.DeclaredPair(ctx, g)
	if err != nil {
		return nil, err
	}
	fits := func(cc *v1alpha1.ComputeContract) bool {
		is, wanted := cc.Spec, cc.Spec
		wanted.Architecture, wanted.Isolation = edited.Architecture, edited.Isolation
		return equality.Semantic.DeepEqual([]any{is.Resources, is.Ports, is.Image}, []any{edited.Resources, edited.Ports, edited.Image}) &&
			(len(edited.BidderDIDs) == 0 || slices.Contains(edited.BidderDIDs, cc.Status.Winner)) && !compute.WrongPlatform(&wanted, cc)
	}
	if p.Running() && !fits(p.Current) {
		if err := cmp.Or(p.requireReplace(), p.checkHandover(), c.checkOwnDisk(ctx, edited, p.dataToMove(), o), p.checkStopFirst(o)); err != nil {
			return nil, err
		}
		if err := o.Contracts.CheckAccount(ctx, p.Current); err != nil {
			return nil, err
		}
		if err := o.confirmReplacement(ctx, p, "The new size, host or ports require a move of %s to a new guest.", p.Deployment.Name); err != nil {
			return nil, err
		}
	}
	result, err := c.EditContract(ctx, g, edited, o)
	if err != nil {
		return nil, err
	}
	return result, c.awaitReplacement(ctx, p, result, o, func(p *GuestPair) (Progress, error) {
		if o.IgnoreChecks && p.Next == nil && p.Running() && fits(p.Current) {
			return Progress{ready: true}, nil
		}
		return replacementOf(p, fits)
	})
}

// SetDataPaths changes the directories that a contract backs up.
func (c *Client) SetDataPaths(ctx context.Context, g DeclaredGuest, paths []string, o *DataOptions) (*Deployment, error) {
	edited := g.Deployment.Declared(g.Contract).DeepCopy()
	edited.Data.Paths = paths
	result, err := c.EditContract(ctx, g, edited, o)
	return result.Deployment, err
}
