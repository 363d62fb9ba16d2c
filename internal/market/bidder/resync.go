package bidder

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// resyncReconciler lists a requester's records after a gap in its event stream.
type resyncReconciler struct {
	*Environment

	silence silence
}

// resync enqueues the requests of an account whose events may have been missed, and returns when
// to retry.
func (r *resyncReconciler) resync(ctx context.Context, k Key, o *v1alpha1.ComputeOffer) time.Time {
	err := r.missed(ctx, k)
	problem := ""
	if errors.Is(err, pdsnet.ErrAddressRefused) && slices.Contains(r.followed(k, o), k.Requester) {
		problem = reasonPrivatePDS
	}
	r.report(k, problem)
	if err != nil {
		return r.silence.next(k, r.Clock.Now())
	}
	r.silence.over(k)
	return time.Time{}
}

// missed looks at what may have happened unseen in the account of a requester: requests
// that are open, awards that may be ours, and guests that were given back or whose award is
// gone. Of guests that are held there is nothing to see.
func (r *resyncReconciler) missed(ctx context.Context, k Key) error {
	rfps, err := r.Others.List(ctx, k.Requester, lexicons.MarketRFP)
	if err != nil {
		return err
	}
	awards, err := r.Others.List(ctx, k.Requester, lexicons.MarketAward)
	if err != nil {
		return err
	}
	seen := map[string]bool{}
	for _, g := range r.API.Guests(Key{Workspace: k.Workspace, Offer: k.Offer}) {
		did, key := market.SplitURI(g.Annotations[market.AnnotationRFP])
		if did != k.Requester {
			continue
		}
		seen[key.RKey] = true
		if a := awards[key.RKey]; a == nil || a.Value["release"] != nil {
			r.Wake(Key{k.Workspace, k.Offer, did, key.RKey})
		}
	}
	unlinked := map[string]bool{}
	for _, d := range r.API.Guests(Key{Workspace: k.Workspace}) {
		unlinked[d.Name] = d.Labels[v1alpha1.LabelOffer] == ""
	}
	for _, rkey := range slices.Sorted(maps.Keys(awards)) {
		if request := (Key{k.Workspace, k.Offer, k.Requester, rkey}); unlinked[market.BidKey(request.rfpURI())] {
			r.Wake(request)
		}
	}
	for _, rkey := range slices.Sorted(maps.Keys(rfps)) {
		if a := awards[rkey]; !seen[rkey] && (a == nil || a.Value["release"] == nil) {
			r.Wake(Key{k.Workspace, k.Offer, k.Requester, rkey})
		}
	}
	return nil
}
