package bidder

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// If the offering record is older than downtimeThreshold, the bidder assumes that it has not been
// running. A running bidder refreshes that record regularly.
const downtimeThreshold = 2 * gcInterval

// livenessTracker tracks how long each request has had the same liveness problem, such as an
// expired heartbeat. A restart resets the tracker. This is safe, because it can only delay the
// deletion of a guest.
type livenessTracker struct {
	mu      sync.Mutex // guards streaks
	streaks map[Key]livenessStreak
}

type livenessStreak struct {
	absence     absence
	first, last time.Time
}

// record stores an observation of a problem, and returns when the problem was first observed. After
// a long gap between observations, the problem counts as new.
func (e *livenessTracker) record(k Key, now time.Time, a absence) time.Time {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.streaks == nil {
		e.streaks = map[Key]livenessStreak{}
	}
	l := e.streaks[k]
	if l.absence != a || now.Sub(l.last) > 2*noticeInterval {
		l.absence, l.first = a, now
	}
	l.last = now
	e.streaks[k] = l
	return l.first
}

// requestsOf returns the requests that have a liveness problem, for one offer and requester.
func (e *livenessTracker) requestsOf(requester Key) (requests []Key) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for k, l := range e.streaks {
		if l.absence.cause != notAbsent && k.offerKey() == requester.offerKey() && k.Requester == requester.Requester {
			requests = append(requests, k)
		}
	}
	return requests
}

// heartbeatChanged enqueues each request that has a liveness problem and belongs to the given offer
// and requester. A new heartbeat may cancel the announced deletion of the request's guest.
func (r *Reconciler) heartbeatChanged(requester Key) {
	r.enqueueAll(r.requestReconciler.liveness.requestsOf(requester))
}

func (e *livenessTracker) forget(k Key) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.streaks, k)
}

// cancelNotices removes the pending deletion notices from the receipts. It is called after the
// bidder has been down. The bidder cannot know whether a requester was absent during that downtime.
// If a requester is still absent, it gets a new notice.
func (r *offerReconciler) cancelNotices(ctx context.Context, k Key, o *v1alpha1.ComputeOffer, did string, own market.Own) error {
	receipts, err := own.List(ctx, lexicons.MarketReceipt)
	if err != nil {
		return err
	}
	guests := r.API.Guests(k)
	for _, rkey := range slices.Sorted(maps.Keys(receipts)) {
		key := atproto.Key{Collection: lexicons.MarketReceipt, RKey: rkey}
		v, err := market.Decode[socialweb.MarketReceipt](key.Collection, receipts[rkey])
		if err != nil || market.IsFinal(v.State) || v.EndsAt == nil || v.Claimant != claimant(o) {
			continue // this installation has given no notice
		}
		if slices.ContainsFunc(scheduledEnds(o, named(guests, rkey)), func(e scheduledEnd) bool { return e.announcedIn(v) }) {
			continue // a drain or an eviction does not depend on the requester's heartbeat
		}
		v.EndsAt, v.Reason, v.Absence = nil, nil, nil
		if _, err := market.Put(ctx, own, did, key, v, receipts[rkey].CID); err != nil {
			return err
		}
	}
	return nil
}
