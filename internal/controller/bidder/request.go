package bidder

import (
	"context"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// requestReconciler takes one rfp from the bid to the final receipt.
type requestReconciler struct {
	*Environment

	started      time.Time
	reservations reservations
	liveness     livenessTracker
	rfps         rfpCache
	backoff      outageBackoff
}

// maxPasses limits the number of decisions in one reconcile.
const maxPasses = 8

// Reconcile reconciles one request. A released guest is stopped even if the other steps fail.
func (r *requestReconciler) Reconcile(ctx context.Context, k Key, o *v1alpha1.ComputeOffer) (requeueAt time.Time, err error) {
	requeueAt, err = r.converge(ctx, k, o)
	if err == nil || ctx.Err() != nil || apierrors.IsConflict(err) {
		return requeueAt, err
	}
	if apierrors.HasStatusCause(err, atproto.CauseRateLimited) {
		r.report(k, reasonRateLimited)
	}
	if stopped := r.stopIfReleased(ctx, k, o) == nil; !stopped && apierrors.IsTooManyRequests(err) {
		// The Retry-After delay of a 429 can be an hour. Retry sooner, so that a release is not
		// missed for that long.
		return r.backoff.between(k, r.Clock.Now(), time.Second, maxOutageBackoff), nil
	}
	return time.Time{}, err
}

// converge observes a request, and then decides and applies until no action remains.
func (r *requestReconciler) converge(ctx context.Context, k Key, o *v1alpha1.ComputeOffer) (time.Time, error) {
	own, err := r.own(k, o)
	if err != nil {
		return time.Time{}, err
	}
	since := r.declined.version(k)
	if bid, err := r.bidOnNew(ctx, k, o, own); err != nil {
		return time.Time{}, err
	} else if bid {
		r.report(k, "")
		r.backoff.reset(k)
		r.reportTenant(k, "")
		now := r.Clock.Now()
		return r.Poller.Requeue(k, now, now.Add(firstAwardPoll)), nil
	}
	s, err := r.observe(ctx, k, o, own)
	if err != nil {
		return time.Time{}, err
	}
	for range maxPasses {
		s.Now = r.Clock.Now()
		n := Decide(s)
		if n.ReadRequester {
			if s.Remote = r.observeRequester(ctx, k, s); ctx.Err() != nil {
				return time.Time{}, ctx.Err()
			}
			if s.Remote.Award != nil {
				r.Poller.Stop(k)
			}
			continue
		}
		more, err := r.apply(ctx, k, s, n, own)
		if err != nil {
			return time.Time{}, err
		}
		if more {
			continue
		}
		r.report(k, n.Problem)
		outage := r.requestOutage(k, s)
		r.reportTenant(k, outage)
		switch {
		case n.Retry && outage != "":
			return r.backoff.between(k, s.Now, time.Second, longestBackoff(outage)), nil
		case n.Retry:
			return r.backoff.next(k, s.Now), nil
		case s.Deployment != nil && s.Remote != nil && s.Remote.Err != nil:
			// Retry soon, so that a release is not missed. A release event may have triggered this
			// reconcile, and that event will not be delivered again.
			if retry := r.backoff.between(k, s.Now, time.Second, longestBackoff(outage)); n.RequeueAt.IsZero() || retry.Before(n.RequeueAt) {
				return retry, nil
			}
			return n.RequeueAt, nil
		}
		r.backoff.reset(k)
		if n.Declined && !r.declined.add(k, since) {
			return s.Now, nil
		}
		if bid := openBid(s, n); bid != nil {
			bidAt, _ := time.Parse(time.RFC3339, bid.CreatedAt) // The lexicon checks the format.
			n.RequeueAt = pollForAward(bidAt, s.Now, n.RequeueAt)
		}
		return r.Poller.Requeue(k, r.Clock.Now(), n.RequeueAt), nil
	}
	return r.Clock.Now(), nil
}

// unannouncedInterval is how often a change is looked for if no event is certain to announce it.
const unannouncedInterval = 5 * time.Minute

// openBid returns the bid that awaits an award once a decision has been applied, or nil.
func openBid(s *Observed, n Decision) *socialweb.MarketBid {
	switch {
	case n.Bid != nil:
		return n.Bid
	case s.Bid == nil || s.Receipt != nil || n.Withdraw:
		return nil
	}
	return s.Bid.Value
}

// firstAwardPoll is the shortest time between two reads of an award that is expected.
const firstAwardPoll = 30 * time.Second

// pollForAward returns when to reconcile a request with an open bid, which is no later than a
// nonzero requeueAt. A stream may omit the award, and the requester's timeout is running. The delay
// grows with the age of the bid.
func pollForAward(bidAt, now, requeueAt time.Time) time.Time {
	delay := min(max(now.Sub(bidAt)/4, firstAwardPoll), unannouncedInterval)
	if poll := now.Add(delay); requeueAt.IsZero() || poll.Before(requeueAt) {
		return poll
	}
	return requeueAt
}

// releaseCapacity cancels a reservation and enqueues the requests that were declined in the meantime.
func (r *requestReconciler) releaseCapacity(k Key) {
	if r.reservations.release(k) {
		r.enqueueAll(r.declined.changed(k))
	}
}

// apply performs the decided action, and reports whether to decide again.
func (r *requestReconciler) apply(ctx context.Context, k Key, s *Observed, n Decision, own market.Own) (more bool, err error) {
	key := func(collection string) atproto.Key {
		return atproto.Key{Collection: collection, RKey: market.BidKey(k.rfpURI())}
	}
	switch {
	case n.Bid != nil:
		_, err := market.Put(ctx, own, s.DID, key(lexicons.MarketBid), n.Bid, s.cids[lexicons.MarketBid])
		if err == nil {
			r.Poller.Start(k, market.AwaitAward, s.Now, r.Clock.Now())
		}
		return false, err // the award enqueues the request
	case n.Receipt != nil:
		claims := s.Receipt == nil && s.Deployment == nil && n.Receipt.State == market.ReceiptClaimed
		if claims && !r.reservations.reserve(k, s.Offer, s.Remote.RFP.Value.Size, r.API.Guests(k)) {
			s.Remote = nil // Another request has reserved the capacity first.
			return true, nil
		}
		ref, err := market.Put(ctx, own, s.DID, key(lexicons.MarketReceipt), n.Receipt, s.cids[lexicons.MarketReceipt])
		if err != nil {
			return false, err
		}
		s.Receipt, s.cids[lexicons.MarketReceipt] = &Record[socialweb.MarketReceipt]{ref, n.Receipt}, ref.Cid
		if claims { // read the award again now that the claim is persisted
			s.Remote = nil
		}
		if market.IsFinal(n.Receipt.State) {
			r.releaseCapacity(k)
			r.forgetDeletion(k)
		}
		return true, nil
	case n.Withdraw:
		return false, own.Delete(ctx, key(lexicons.MarketBid), s.cids[lexicons.MarketBid])
	case n.Create != nil:
		err := r.API.Create(ctx, k.Workspace, n.Create)
		if w := &n.Create.Spec.Workloads[0]; apierrors.HasStatusCause(err, "quota-cpu-unstated") {
			w.CPU = model.EffectiveSize(n.Create.Spec.Provider, model.GuestSize{}).CPU
			err = r.API.Create(ctx, k.Workspace, n.Create)
		}
		if apierrors.IsAlreadyExists(err) { // created before a crash, or by another replica
			s.Deployment, err = r.API.Deployment(ctx, k.Workspace, n.Create.Name)
			return err == nil, err
		}
		if s.Refused = refusal(err); s.Refused != "" {
			return true, nil
		}
		return false, err // the deployment enqueues the request
	case n.Link != nil:
		return false, r.API.Link(ctx, k.Workspace, n.Link) // the deployment enqueues the request
	case n.SetPower != nil:
		return false, r.API.SetPower(ctx, k.Workspace, n.SetPower) // the deployment enqueues the request
	case n.Delete:
		return false, r.deleteDeployment(ctx, k, s.Deployment, n.KeepSeconds, s.Remote != nil && s.Remote.Award != nil && s.Remote.Award.Value.Release != nil)
	}
	return false, nil
}
