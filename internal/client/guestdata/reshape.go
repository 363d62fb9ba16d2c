package guestdata

import (
	"cmp"
	"context"
	"slices"

	"k8s.io/apimachinery/pkg/api/equality"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Reshape saves an edit of a contract's size, host or ports, and waits for the new guest if it requires one.
func Reshape(ctx context.Context, c *client.Client, g client.DeclaredGuest, edited *v1alpha1.Contract, o *client.DataOptions) (*client.DataResult, error) {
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
		if err := cmp.Or(requireReplace(p), checkHandover(p), checkOwnDisk(ctx, c, edited, dataToMove(p), o), checkStopFirst(p, o)); err != nil {
			return nil, err
		}
		if err := o.Contracts.CheckAccount(ctx, p.Current); err != nil {
			return nil, err
		}
		if err := confirmHandover(ctx, o, p, "The new size, host or ports require a move of %s to a new guest.", p.Deployment.Name); err != nil {
			return nil, err
		}
	}
	result, err := c.EditContract(ctx, g, edited, o)
	if err != nil {
		return nil, err
	}
	return result, awaitReplacement(ctx, c, p, result, o, func(ctx context.Context, e *client.Entry) (client.Progress, error) {
		if o.IgnoreChecks {
			return e.Until(e.TookOver()), nil
		}
		return client.UntilReplaced(ctx, e)
	})
}

// SetDataPaths changes the directories that a contract backs up.
func SetDataPaths(ctx context.Context, c *client.Client, g client.DeclaredGuest, paths []string, o *client.DataOptions) (*client.Deployment, error) {
	edited := g.Deployment.Declared(g.Contract).DeepCopy()
	edited.Data.Paths = paths
	result, err := c.EditContract(ctx, g, edited, o)
	return result.Deployment, err
}
