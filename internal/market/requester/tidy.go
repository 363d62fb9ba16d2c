package requester

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/recovery"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const (
	// keepEnded is how long a request and its award stay after the end: they are the track
	// record of the bidder. They stay longer, up to keepMost, while the bidder hasn't
	// confirmed the end.
	keepEnded, keepMost = 30 * 24 * time.Hour, 365 * 24 * time.Hour
	// openMost is how long a request may be open: no attempt waits that long for bids.
	openMost = 48 * time.Hour
	// tidyEvery is how often the records of an account are looked at.
	tidyEvery = 24 * time.Hour
)

// accountReconciler maintains the market records of one AtprotoRepo.
type accountReconciler struct {
	*Environment

	censuses sync.Map // Key of an AtprotoRepo → orphanCensus
}

// account is one whose records are being tidied.
type account struct {
	*accountReconciler
	*Account
	own          market.Own
	rfps, awards map[string]*atproto.Record
	now          time.Time
}

// tidy reconciles the records of an account. It refreshes heartbeats, reports orphans, deletes the
// records of guests that ended long ago, and enqueues contracts whose records were lost.
func (r *accountReconciler) tidy(ctx context.Context, k Key) (requeueAt time.Time, err error) {
	who := r.API.AccountOf(k.Workspace, k.Repo)
	if who == nil {
		r.setCensus(k, orphanCensus{})
		return time.Time{}, nil
	}
	a := &account{accountReconciler: r, Account: who, now: r.Clock.Now()}
	if a.own, err = r.own(k.Workspace, k.Repo); err != nil {
		return time.Time{}, err
	}
	if a.rfps, err = a.own.List(ctx, lexicons.MarketRFP); err != nil {
		return time.Time{}, err
	}
	if a.awards, err = a.own.List(ctx, lexicons.MarketAward); err != nil {
		return time.Time{}, err
	}
	// After the records: whatever they say was decided by then, or nobody has.
	contracts, err := r.API.Contracts(ctx, k.Workspace)
	if err != nil {
		return time.Time{}, err
	}
	read := map[string]bool{}
	for i := range contracts {
		c := &contracts[i]
		if c.Status.Attempt == nil || c.Status.Attempt.DID != who.DID || c.Status.Phase.Finished() {
			continue
		}
		if !a.stand(c) {
			r.Wake(Key{Workspace: k.Workspace, Name: c.Name})
		}
		holder := c.Status.Attempt.Holder
		if err := r.live(ctx, a.own, k.Workspace, c.Status.Attempt, read[holder]); err != nil {
			return time.Time{}, err
		}
		read[holder] = true
		delete(a.rfps, recovery.KeyOf(c.Status.Attempt))
		delete(a.awards, recovery.KeyOf(c.Status.Attempt))
	}
	if err := a.keepOrphans(ctx, k); err != nil {
		return time.Time{}, err
	}
	if len(read)+len(a.rfps)+len(a.awards) == 0 && !who.HasExecutor && !r.signs.any(k) {
		return time.Time{}, nil // it isn't used: the first contract that does wakes it
	}
	for _, rkey := range slices.Sorted(maps.Keys(a.rfps)) {
		if a.awards[rkey] == nil {
			if err := a.closeStray(ctx, rkey); err != nil {
				return time.Time{}, err
			}
		}
	}
	for _, rkey := range slices.Sorted(maps.Keys(a.awards)) {
		if err := a.past(ctx, rkey); err != nil {
			return time.Time{}, err
		}
	}
	return a.now.Add(tidyEvery), nil
}

// stand tells whether the records of a contract are as it has decided them.
func (a *account) stand(c *v1alpha1.ComputeContract) bool {
	want, err := RecordsOf(c)
	for _, w := range want {
		is := a.awards[w.Key.RKey]
		if w.Key.Collection == lexicons.MarketRFP {
			is = a.rfps[w.Key.RKey]
		}
		if is == nil || is.CID != w.CID {
			return false
		}
	}
	return err == nil
}

// closeStray closes a request that nobody waits for any more, whoever of the account made
// it: its contract was taken away by force, or the award was lost with a backup.
func (a *account) closeStray(ctx context.Context, rkey string) error {
	rfp, err := market.Decode[socialweb.MarketRfp](lexicons.MarketRFP, a.rfps[rkey])
	if err != nil {
		return nil //nolint:nilerr // somebody wrote something else there
	}
	if at, err := time.Parse(time.RFC3339, rfp.CreatedAt); err != nil || a.now.Sub(at) < openMost {
		return nil //nolint:nilerr // it may be another installation's
	}
	ref := market.Ref{Uri: market.URI(a.DID, atproto.Key{Collection: lexicons.MarketRFP, RKey: rkey}), Cid: a.rfps[rkey].CID}
	_, err = market.Put(ctx, a.own, a.DID, recovery.AwardKey(rkey), &socialweb.MarketAward{
		Holder: a.Holder, Rfp: &ref, CreatedAt: rfp.CreatedAt,
		Release: &socialweb.MarketAward_Release{At: a.now.UTC().Format(time.RFC3339), Reason: new("no contract stands behind it")},
	}, "")
	return err
}

// past deletes a released award and its rfp once they are old enough.
func (a *account) past(ctx context.Context, rkey string) error {
	award, err := market.Decode[socialweb.MarketAward](lexicons.MarketAward, a.awards[rkey])
	if err != nil || award.Holder != a.Holder || award.Release == nil {
		return nil //nolint:nilerr // The award is invalid, another installation's, or an orphan.
	}
	at, err := time.Parse(time.RFC3339, award.Release.At)
	if age := a.now.Sub(at); err != nil || age < keepEnded || age < keepMost && !a.confirmed(ctx, award) {
		return ctx.Err()
	}
	if rfp := a.rfps[rkey]; rfp != nil { // first: without its award it would be open again
		if err := a.own.Delete(ctx, atproto.Key{Collection: lexicons.MarketRFP, RKey: rkey}, rfp.CID); err != nil {
			return err
		}
	}
	return a.own.Delete(ctx, atproto.Key{Collection: lexicons.MarketAward, RKey: rkey}, a.awards[rkey].CID)
}

// confirmed tells whether the bidder says that nothing of an award runs any more.
func (a *account) confirmed(ctx context.Context, award *socialweb.MarketAward) bool {
	if award.Bid == nil {
		return true
	}
	did, _ := market.SplitURI(award.Bid.Uri)
	key := atproto.Key{Collection: lexicons.MarketReceipt, RKey: market.BidKey(award.Rfp.Uri)}
	rec, err := a.Others.Read(ctx, did, key)
	if err != nil || rec == nil {
		return err == nil
	}
	v, err := market.Decode[socialweb.MarketReceipt](key.Collection, rec)
	return err == nil && market.IsFinal(v.State)
}
