package client

import (
	"context"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// checkOwnDisk is like CheckOwnRoom for the data that a replacement restores. Hosts admit a guest without knowing its data.
func (c *Client) checkOwnDisk(ctx context.Context, contract *v1alpha1.Contract, bytes int64, o *DataOptions) error {
	if fitsAnyHost(bytes) {
		return nil
	}
	offer := c.soleOwnOffer(ctx, contract.BidderDIDs)
	if offer == nil {
		return nil
	}
	return offer.checkCopy(contract, bytes, o.StopFirst)
}

// dataToMove returns the size of the newest backup. It returns 0 if a new guest already has its place.
func (p *GuestPair) dataToMove() int64 {
	if known := p.Remembered().Backups; len(known) > 0 && p.Next == nil {
		return known[0].Size
	}
	return 0
}
