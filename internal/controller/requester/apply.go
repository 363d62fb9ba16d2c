package requester

import (
	"context"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// recordState holds what one reconcile has learned about the records that the requester publishes
// for a contract.
type recordState struct {
	// cids has an entry for each record that was read or written. An absent record has the empty
	// CID. The map is nil before the first read.
	cids map[atproto.Key]string
	// The "wrote" field is true if a record was written. The "replaced" field is true if that write
	// changed the content of an existing record.
	wrote, replaced bool
	// diverged is set if the repository contradicts the status.
	diverged *Divergence
	// awardRev is set if the award was rewritten. It is the revision that was written to the
	// award's subject field.
	awardRev string
}

// applyRecords writes the records that are derived from the contract's status.
//
// If an earlier reconcile wrote the status, the records may already exist, so applyRecords reads
// them first. If the current reconcile has just decided on a record, applyRecords assumes that the
// record is new and skips the read. If that assumption is wrong, the compare-and-swap write fails.
func (r *contractReconciler) applyRecords(ctx context.Context, k Key, c *v1alpha1.ComputeContract, s *recordState) error {
	a := c.Status.Attempt
	records, err := RecordsOf(c)
	if err != nil || a == nil {
		s.cids = map[atproto.Key]string{}
		return err
	}
	own, err := r.own(k.Workspace, a.Repo)
	if err != nil {
		return err
	}
	if s.cids == nil {
		if s.cids, err = currentCIDs(ctx, own, records); err != nil {
			return err
		}
		if a.Bid == nil && a.ClosedAt == nil && r.Clock.Since(a.StartedAt.Time) > bidWindow {
			// Check whether the rfp already has an award that is missing from the status. This
			// happens if the store was restored from a backup that predates the award. Waiting for
			// bids would be pointless in that case.
			if _, s.diverged, err = compareAward(ctx, own, c, nil); err != nil || s.diverged != nil {
				return err
			}
		}
	}
	s.wrote, s.replaced, s.awardRev = false, false, ""
	for i := range records {
		want := &records[i]
		was, read := s.cids[want.Key]
		switch {
		case was == want.CID:
			continue
		case want.Key.Collection != lexicons.MarketAward:
		case was != "":
			want, s.diverged, err = compareAward(ctx, own, c, want)
		case a.ClosedAt == nil:
			want, s.diverged, err = r.prepareAward(ctx, k, own, c, want, read)
		}
		if err != nil || want == nil {
			return err
		}
		if want, s.awardRev, err = r.markRewrite(ctx, k, own, c, want); err != nil {
			return err
		}
		begun := r.Clock.Now()
		if err := own.Put(ctx, want.Key, want.Value, was); err != nil {
			return unlessUnpublished(ctx, own, c, err)
		}
		r.startPolling(k, c, begun)
		s.cids[want.Key], s.wrote, s.replaced = want.CID, true, s.replaced || was != ""
	}
	if a.Bid == nil && a.ClosedAt == nil { // Write the heartbeat now, so that the award does not wait for it.
		return r.refreshHeartbeat(ctx, own, k.Workspace, a, true)
	}
	return nil
}

// maxPolledBidders limits the reads that one poll for bids causes.
const maxPolledBidders = 3

// startPolling starts to poll for a bidder's answer to a record. The last argument is the time at
// which the requester started to write that record.
func (r *contractReconciler) startPolling(k Key, c *v1alpha1.ComputeContract, begun time.Time) {
	d := decider{Rules: r.rules(), Observed: &Observed{Contract: c}, a: c.Status.Attempt}
	r.observeVouches(d.Observed)
	switch {
	case d.a.ClosedAt != nil || c.Status.Receipt != nil:
		r.Poller.Stop(k)
	case d.a.Bid != nil:
		r.Poller.Start(k, market.AwaitGuest, begun, r.Clock.Now())
	case len(d.namedBidders()) <= maxPolledBidders:
		r.Poller.Start(k, market.AwaitBid, begun, r.Clock.Now())
	}
}

// unlessUnpublished returns the given error, with one exception. It returns nil if closing an rfp
// hit the rate limit, but the rfp was never published. Such an rfp does not need to be closed,
// because no bidder has seen it. The requester has also reserved no rate limit budget for closing
// it.
func unlessUnpublished(ctx context.Context, own market.Own, c *v1alpha1.ComputeContract, err error) error {
	a := c.Status.Attempt
	if !apierrors.IsTooManyRequests(err) || a.ClosedAt == nil && !compute.ReleaseRequested(c) || a.Bid != nil {
		return err
	}
	if rfp, getErr := own.Get(ctx, atproto.Key{Collection: lexicons.MarketRFP, RKey: recovery.KeyOf(a)}); getErr != nil || rfp != nil {
		return err
	}
	return nil
}

// currentCIDs returns the current CID of each record.
func currentCIDs(ctx context.Context, own market.Own, records []Record) (map[atproto.Key]string, error) {
	cids := map[atproto.Key]string{}
	for _, r := range records {
		current, err := own.Get(ctx, r.Key)
		if err != nil {
			return nil, err
		}
		cids[r.Key] = ptr.Deref(current, atproto.Record{}).CID
	}
	return cids, nil
}
