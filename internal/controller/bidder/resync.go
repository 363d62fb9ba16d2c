package bidder

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	socialwebv1alpha1 "socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// resyncReconciler lists a requester's records after a gap in its event stream.
type resyncReconciler struct {
	*Environment

	backoff outageBackoff
}

// Reconcile enqueues the requests of an account whose events may have been missed, and returns when
// to retry.
func (r *resyncReconciler) Reconcile(ctx context.Context, k Key, o *v1alpha1.ComputeOffer) time.Time {
	err := r.enqueueMissed(ctx, k)
	problem, now := "", r.Clock.Now()
	switch {
	case err == nil || !slices.Contains(r.followed(k, o), k.Requester):
	case errors.Is(err, pdsnet.ErrAddressRefused):
		problem = reasonPrivatePDS
	case errors.Is(err, atproto.ErrUnavailable) && r.backoff.duration(k, now) >= requesterGrace:
		problem = reasonRequestersUnreachable
	}
	r.report(k, problem)
	outage := r.outageToReport(k, o, err, now)
	r.reportTenant(k, outage)
	switch {
	case err == nil:
		r.backoff.reset(k)
		if outage != "" { // The offer may stop following the account before the directory returns.
			return now.Add(unannouncedInterval)
		}
		return time.Time{}
	case outage != "" || readyCondition(o).Reason == reasonRequestersUnreachable:
		return r.backoff.between(k, now, retryFirst, accountInterval)
	}
	return r.backoff.next(k, now)
}

// outageToReport returns the reason for an account's outage if it concerns the host, and otherwise "".
// An account that may rent and has no guest can be offline without harm.
func (r *resyncReconciler) outageToReport(k Key, o *v1alpha1.ComputeOffer, err error, now time.Time) string {
	reason := tenantOutageReason(err, r.backoff.duration(k, now))
	if r.DirectoryDown != nil && r.DirectoryDown(k.Requester) {
		reason = socialwebv1alpha1.ReasonDirectoryUnavailable
	}
	hasGuest := slices.ContainsFunc(r.API.Guests(k.offerKey()), func(d *v1alpha1.ManagedDeployment) bool { return d.Spec.Tenant == k.Requester })
	if hasGuest || reason == socialwebv1alpha1.ReasonDirectoryUnavailable && slices.Contains(r.requesters(o), k.Requester) {
		return reason
	}
	return ""
}

// enqueueMissed enqueues the requests whose changes the bidder may have missed:
//   - open rfps
//   - awards without a guest
//   - guests whose award was released, was removed or has a new power request
//
// It skips all other guests.
func (r *resyncReconciler) enqueueMissed(ctx context.Context, k Key) error {
	rfps, err := r.Remote.List(ctx, k.Requester, lexicons.MarketRFP)
	if err != nil {
		return err
	}
	awards, err := r.Remote.List(ctx, k.Requester, lexicons.MarketAward)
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
		if a := awards[key.RKey]; a == nil || a.Value["release"] != nil || powerMayDiffer(a, g) {
			r.Enqueue(Key{k.Workspace, k.Offer, did, key.RKey})
		}
	}
	unlinked := map[string]bool{}
	for _, d := range r.API.Guests(Key{Workspace: k.Workspace}) {
		unlinked[d.Name] = d.Labels[v1alpha1.LabelOffer] == ""
	}
	for _, rkey := range slices.Sorted(maps.Keys(awards)) {
		if request := (Key{k.Workspace, k.Offer, k.Requester, rkey}); unlinked[market.BidKey(request.rfpURI())] {
			r.Enqueue(request)
		}
	}
	for _, rkey := range slices.Sorted(maps.Keys(rfps)) {
		if a := awards[rkey]; !seen[rkey] && (a == nil || a.Value["release"] == nil) {
			r.Enqueue(Key{k.Workspace, k.Offer, k.Requester, rkey})
		}
	}
	return nil
}
