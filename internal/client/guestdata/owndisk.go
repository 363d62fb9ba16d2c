package guestdata

import (
	"context"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/hostadmin"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// checkOwnDisk is like CheckOwnRoom for the data that a replacement restores. Hosts admit a guest without knowing its data.
func checkOwnDisk(ctx context.Context, c *client.Client, contract *v1alpha1.Contract, bytes int64, o *client.DataOptions) error {
	if hostadmin.FitsAnyHost(bytes) {
		return nil
	}
	offer := hostadmin.SoleOwnOffer(ctx, c, contract.BidderDIDs)
	if offer == nil {
		return nil
	}
	return offer.CheckCopy(contract, bytes, o.StopFirst)
}

// dataToMove returns the size of the newest backup. It returns 0 if a new guest already has its place.
func dataToMove(p *client.GuestPair) int64 {
	if known := p.Remembered().Backups; len(known) > 0 && p.Next == nil {
		return known[0].Size
	}
	return 0
}
