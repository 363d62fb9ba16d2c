package guestaccess

import (
	"context"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/util/find"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// preparing reports whether a guest runs data.prepare, or has run it and awaits its configuration.
func preparing(cc *v1alpha1.ComputeContract) bool {
	if cc == nil || cc.Spec.Prepare == "" || compute.Adopted(cc) {
		return false
	}
	return cc.Status.Receipt != nil && !client.RequestEnded(cc)
}

// PreparingGuest returns the guest whose log so far contains only the output of data.prepare, or nil.
// During a move, that is the new guest. If wait is true, it first waits for a requested guest that has such
// a script, and calls waiting. The argument contracts is the client that serves ComputeContracts.
func PreparingGuest(ctx context.Context, c, contracts *client.Client, ref client.GuestRef, wait bool, waiting func(client.DeclaredGuest)) (found *v1alpha1.ComputeContract, err error) {
	switch g := ref.(type) {
	case client.DirectGuest:
		if preparing(g.ComputeContract) {
			found = g.ComputeContract
		}
	case client.DeclaredGuest:
		if !g.Deployment.HasData(g.Contract) || g.Deployment.Declared(g.Contract).Data.Prepare == "" {
			return nil, nil
		}
		if wait && g.Deployment.AwaitsGuest(g.Contract) {
			waiting(g)
		}
		err = client.Poll(ctx, client.ContractPollInterval, func(ctx context.Context) (bool, error) {
			var p *client.GuestPair
			d, err := c.Deployment(ctx, g.Deployment.Target)
			if err == nil {
				p, err = contracts.Pair(ctx, client.DeclaredGuest{Deployment: d, Contract: g.Contract})
			}
			if wait && client.IsOutage(err) {
				return false, nil
			}
			if err != nil {
				return false, err
			}
			found = find.First([]*v1alpha1.ComputeContract{p.Next, p.Current}, preparing)
			return found != nil || !wait || !d.AwaitsGuest(g.Contract), nil
		})
	}
	return found, err
}
