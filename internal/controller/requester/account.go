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
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const (
	// recordRetention is how long an rfp and its award are kept after the release. The records are
	// public evidence of how the bidder has performed. If the bidder has not confirmed the release,
	// they are kept for up to maxRetention.
	recordRetention, maxRetention = 30 * 24 * time.Hour, 365 * 24 * time.Hour
	// maxOpenAge is how long an rfp may stay open. It exceeds the timeout of every attempt.
	maxOpenAge = 48 * time.Hour
	// gcInterval is how often an account's records are checked.
	gcInterval = 24 * time.Hour
)

// accountReconciler maintains the market records of one AtprotoRepo.
type accountReconciler struct {
	*Environment

	censuses sync.Map // Key of an AtprotoRepo → orphanCensus
}

// accountPass holds the state of one reconcile of an account.
type accountPass struct {
	*accountReconciler
	*Account
	own          market.Own
	rfps, awards map[string]*atproto.Record
	now          time.Time
}

// Reconcile reconciles the records of an account. It refreshes heartbeats, reports orphans, deletes the
// records of guests that ended long ago, and enqueues contracts whose records were lost.
func (r *accountReconciler) Reconcile(ctx context.Context, k Key) (requeueAt time.Time, err error) {
	who := r.API.AccountOf(k.Workspace, k.Repo)
	if who == nil {
		r.setCensus(k, orphanCensus{})
		return time.Time{}, nil
	}
	a := &accountPass{accountReconciler: r, Account: who, now: r.Clock.Now()}
	if a.own, err = r.own(k.Workspace, k.Repo); err != nil {
		return time.Time{}, err
	}
	if a.rfps, err = a.own.List(ctx, lexicons.MarketRFP); err != nil {
		return time.Time{}, err
	}
	if a.awards, err = a.own.List(ctx, lexicons.MarketAward); err != nil {
		return time.Time{}, err
	}
	// List the contracts after the records. The requester always writes a contract's status before
	// the contract's records. If a listed record has no listed contract, that contract must
	// therefore have been deleted.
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
		if !a.recordsMatch(c) {
			r.Enqueue(Key{Workspace: k.Workspace, Name: c.Name})
		}
		holder := c.Status.Attempt.Holder
		if err := r.refreshHeartbeat(ctx, a.own, k.Workspace, c.Status.Attempt, read[holder]); err != nil {
			return time.Time{}, err
		}
		read[holder] = true
		delete(a.rfps, recovery.KeyOf(c.Status.Attempt))
		delete(a.awards, recovery.KeyOf(c.Status.Attempt))
	}
	if err := a.keepOrphans(ctx, k); err != nil {
		return time.Time{}, err
	}
	if len(read)+len(a.rfps)+len(a.awards) == 0 && !who.HasExecutor && !r.heartbeats.any(k) {
		return time.Time{}, nil // the account is unused until a contract enqueues it
	}
	for _, rkey := range slices.Sorted(maps.Keys(a.rfps)) {
		if a.awards[rkey] == nil {
			if err := a.closeAbandonedRFP(ctx, rkey); err != nil {
				return time.Time{}, err
			}
		}
	}
	for _, rkey := range slices.Sorted(maps.Keys(a.awards)) {
		if err := a.deleteExpired(ctx, rkey); err != nil {
			return time.Time{}, err
		}
	}
	return r.heartbeats.nextPass(k, a.now), nil
}

// recordsMatch reports whether the repository contains the records that a contract's status implies.
func (a *accountPass) recordsMatch(c *v1alpha1.ComputeContract) bool {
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

// closeAbandonedRFP closes an old rfp that has no award, regardless of which installation wrote the
// rfp. Such an rfp is left behind if a contract is force-deleted, or if a restore from a backup
// loses the award.
func (a *accountPass) closeAbandonedRFP(ctx context.Context, rkey string) error {
	rfp, err := market.Decode[socialweb.MarketRfp](lexicons.MarketRFP, a.rfps[rkey])
	if err != nil {
		return nil //nolint:nilerr // invalid records are ignored
	}
	if at, err := time.Parse(time.RFC3339, rfp.CreatedAt); err != nil || a.now.Sub(at) < maxOpenAge {
		return nil //nolint:nilerr // it may be another installation's
	}
	ref := market.Ref{Uri: market.URI(a.DID, atproto.Key{Collection: lexicons.MarketRFP, RKey: rkey}), Cid: a.rfps[rkey].CID}
	_, err = market.Put(ctx, a.own, a.DID, recovery.AwardKey(rkey), &socialweb.MarketAward{
		Holder: a.Holder, Rfp: &ref, CreatedAt: rfp.CreatedAt,
		Release: &socialweb.MarketAward_Release{At: a.now.UTC().Format(time.RFC3339), Reason: new("the request has no contract")},
	}, "")
	return err
}

// deleteExpired deletes a released award and its rfp once they are old enough.
func (a *accountPass) deleteExpired(ctx context.Context, rkey string) error {
	award, err := market.Decode[socialweb.MarketAward](lexicons.MarketAward, a.awards[rkey])
	if err != nil || award.Holder != a.Holder || award.Release == nil {
		return nil //nolint:nilerr // The award is invalid, another installation's, or an orphan.
	}
	at, err := time.Parse(time.RFC3339, award.Release.At)
	if age := a.now.Sub(at); err != nil || age < recordRetention || age < maxRetention && !a.confirmed(ctx, award) {
		return ctx.Err()
	}
	if rfp := a.rfps[rkey]; rfp != nil { // delete the rfp first: without an award it would look open
		if err := a.own.Delete(ctx, atproto.Key{Collection: lexicons.MarketRFP, RKey: rkey}, rfp.CID); err != nil {
			return err
		}
	}
	return a.own.Delete(ctx, atproto.Key{Collection: lexicons.MarketAward, RKey: rkey}, a.awards[rkey].CID)
}

// confirmed reads the bidder's repository to check an award. It reports whether the
// guest has ended and the retention period of its disk is over.
func (a *accountPass) confirmed(ctx context.Context, award *socialweb.MarketAward) bool {
	if award.Bid == nil {
		return true
	}
	did, _ := market.SplitURI(award.Bid.Uri)
	key := atproto.Key{Collection: lexicons.MarketReceipt, RKey: market.BidKey(award.Rfp.Uri)}
	rec, err := a.Remote.Read(ctx, did, key)
	if err != nil || rec == nil {
		return err == nil
	}
	v, err := market.Decode[socialweb.MarketReceipt](key.Collection, rec)
	return err == nil && market.IsFinal(v.State) && a.now.After(market.KeptUntil(v))
}
