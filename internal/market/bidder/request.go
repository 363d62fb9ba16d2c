package bidder

import (
	"context"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// requestReconciler takes one rfp from the bid to the final receipt.
type requestReconciler struct {
	*Environment

	rooms    rooms
	ears     ears
	requests requests
	silence  silence
}

// passes bounds how much is done for a request in one go.
const passes = 8

// Reconcile reconciles one request. A released guest is stopped even if the other steps fail.
func (r *requestReconciler) Reconcile(ctx context.Context, k Key, o *v1alpha1.ComputeOffer) (requeueAt time.Time, err error) {
	requeueAt, err = r.request(ctx, k, o)
	if err == nil || ctx.Err() != nil || apierrors.IsConflict(err) {
		return requeueAt, err
	}
	limited := apierrors.IsTooManyRequests(err)
	if limited {
		r.report(k, reasonRateLimited)
	}
	if stopped := r.stopIfReleased(ctx, k) == nil; !stopped && limited {
		// The delay of the 429 can be an hour, which is too long to miss a release.
		return r.silence.between(k, r.Clock.Now(), time.Second, outageAgain), nil
	}
	return time.Time{}, err
}

// request reconciles one request.
func (r *requestReconciler) request(ctx context.Context, k Key, o *v1alpha1.ComputeOffer) (time.Time, error) {
	own, err := r.own(k, o)
	if err != nil {
		return time.Time{}, err
	}
	since := r.turned.now(k)
	s, err := r.look(ctx, k, o, own)
	if err != nil {
		return time.Time{}, err
	}
	for range passes {
		s.Now = r.Clock.Now()
		n := Decide(s)
		if n.Listen {
			if s.Heard = r.listen(ctx, k, s); ctx.Err() != nil {
				return time.Time{}, ctx.Err()
			}
			continue
		}
		more, err := r.act(ctx, k, s, n, own)
		if err != nil {
			return time.Time{}, err
		}
		if more {
			continue
		}
		r.report(k, n.Problem)
		switch {
		case n.Retry:
			return r.silence.next(k, s.Now), nil
		case s.Deployment != nil && s.Heard != nil && s.Heard.Err != nil:
			// The event that caused this reconcile may have been the release, and is not repeated.
			if retry := r.silence.between(k, s.Now, time.Second, outageAgain); n.Again.IsZero() || retry.Before(n.Again) {
				return retry, nil
			}
			return n.Again, nil
		}
		r.silence.over(k)
		if n.TurnedAway && !r.turned.add(k, since) {
			return s.Now, nil
		}
		return n.Again, nil
	}
	return r.Clock.Now(), nil
}

// giveBack room that no guest took, and look again at who was turned away meanwhile.
func (r *requestReconciler) giveBack(k Key) {
	if r.rooms.giveBack(k) {
		r.wake(r.turned.changed(k))
	}
}

// act does the one thing that is next, and tells whether more may follow of it.
func (r *requestReconciler) act(ctx context.Context, k Key, s *Observed, n Next, own market.Own) (more bool, err error) {
	key := func(collection string) atproto.Key {
		return atproto.Key{Collection: collection, RKey: market.BidKey(k.rfpURI())}
	}
	switch {
	case n.Bid != nil:
		_, err := market.Put(ctx, own, s.DID, key(lexicons.MarketBid), n.Bid, s.stands[lexicons.MarketBid])
		return false, err // the award wakes us
	case n.Receipt != nil:
		claims := s.Receipt == nil && s.Deployment == nil && n.Receipt.State == market.ReceiptClaimed
		if claims && !r.rooms.take(k, s.Offer, s.Heard.RFP.Value.Size, r.API.Guests(k)) {
			s.Heard = nil // another request was faster
			return true, nil
		}
		ref, err := market.Put(ctx, own, s.DID, key(lexicons.MarketReceipt), n.Receipt, s.stands[lexicons.MarketReceipt])
		if err != nil {
			return false, err
		}
		s.Receipt, s.stands[lexicons.MarketReceipt] = &Record[socialweb.MarketReceipt]{ref, n.Receipt}, ref.Cid
		if claims { // the award is read again, now that the claim stands
			s.Heard = nil
		}
		if market.IsFinal(n.Receipt.State) {
			r.giveBack(k)
			r.forgetDeletion(k)
		}
		return true, nil
	case n.Withdraw:
		return false, own.Delete(ctx, key(lexicons.MarketBid), s.stands[lexicons.MarketBid])
	case n.Create != nil:
		err := r.API.Create(ctx, k.Workspace, n.Create)
		if w := &n.Create.Spec.Workloads[0]; apierrors.HasStatusCause(err, "quota-cpu-unstated") {
			w.CPU = effectiveSize(n.Create.Spec.Provider, v1alpha1.GuestSize{}).CPU
			err = r.API.Create(ctx, k.Workspace, n.Create)
		}
		if apierrors.IsAlreadyExists(err) { // the one who made it has crashed, or is another of us
			s.Deployment, err = r.API.Deployment(ctx, k.Workspace, n.Create.Name)
			return err == nil, err
		}
		if s.Refused = refusal(err); s.Refused != "" {
			return true, nil
		}
		return false, err // the deployment wakes us
	case n.Link != nil:
		return false, r.API.Link(ctx, k.Workspace, n.Link) // the deployment enqueues the request
	case n.Delete:
		return false, r.deleteDeployment(ctx, k, s.Deployment, s.Heard != nil && s.Heard.Award != nil && s.Heard.Award.Value.Release != nil)
	}
	return false, nil
}
