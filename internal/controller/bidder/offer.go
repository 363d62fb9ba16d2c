package bidder

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/util/awake"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

const (
	// gcInterval is how often an offer's records are garbage collected and its offering record is
	// refreshed. The offering record serves as the bidder's heartbeat.
	gcInterval = 24 * time.Hour
	// refreshAfter is the age at which an unchanged offering is rewritten.
	refreshAfter = 20 * time.Hour
	// accountWait is the maximum backoff while the account cannot be written.
	accountWait = 15 * time.Second
)

var offeringKey = atproto.Key{Collection: lexicons.MarketOffering, RKey: "self"}

// These are the reasons of an offer's Ready condition.
const (
	reasonPublished      = "Published"
	reasonNoAccount      = "NoAccount"
	reasonAlreadyOffered = "AlreadyOffered"
	reasonEnding         = "Ending"
	reasonUnheard        = "Unheard"
	reasonJetstreamDown  = "JetstreamUnavailable"
	reasonNoProvider     = "NoProvider"
)

// offerReconciler publishes an offer, maintains its status and deletes its expired records.
type offerReconciler struct {
	*Environment

	gc      gcSchedule
	backoff outageBackoff // while the account is not writable
	outages outageBackoff // while its PDS is unreachable
	log     readinessLog
}

// Reconcile reconciles an offer, which is nil if it was deleted, and reports rate limits and outages in its status.
func (r *offerReconciler) Reconcile(ctx context.Context, k Key, o *v1alpha1.ComputeOffer) (requeueAt time.Time, err error) {
	requeueAt, err = r.sync(ctx, k, o)
	if o != nil && isOutage(err) {
		return r.reportOutage(ctx, k, o, err)
	}
	r.outages.reset(k)
	if next := r.Clock.Now().Add(r.AccountInterval); r.AccountInterval > 0 && next.Before(requeueAt) {
		requeueAt = next
	}
	if o != nil && apierrors.HasStatusCause(err, atproto.CauseRateLimited) {
		err = cmp.Or(r.updateStatus(ctx, k, o, func(s *v1alpha1.ComputeOfferStatus) { setReady(s, o, false, reasonRateLimited, messageRateLimited) }), err)
	}
	return requeueAt, err
}

// sync publishes or finalizes an offer.
func (r *offerReconciler) sync(ctx context.Context, k Key, o *v1alpha1.ComputeOffer) (requeueAt time.Time, err error) {
	if o == nil {
		r.deactivate(k)
		r.declined.forget(k)
		r.problems.forget(k)
		r.tenantOutages.forget(k)
		r.backoff.reset(k)
		r.log.forget(k)
		for _, other := range r.API.Offers(k.Workspace) {
			if other.Status.DID == "" { // it may have yielded to the deleted offer
				r.Enqueue(Key{Workspace: k.Workspace, Offer: other.Name})
			}
		}
		return time.Time{}, nil
	}
	r.enqueueAll(r.declined.observe(k, o, r.API.Guests(k)))
	r.enqueueAll(r.problems.named(k, lostGuests(o)))
	if first := r.conflictingOffer(k, o); first != nil {
		return time.Time{}, r.yieldTo(ctx, k, o, first)
	}
	if o.Status.DID != "" { // releases must arrive even if the offer is deleted or cannot write
		r.Follow(k, r.followed(k, o))
	}
	did, why, err := r.API.Account(ctx, k.Workspace, o.Spec.RepoRef.Name)
	gone := framework.IsGone(err)
	if gone {
		why, err = fmt.Sprintf("there is no AtprotoRepo %q", o.Spec.RepoRef.Name), nil
	}
	if err != nil {
		return time.Time{}, err
	}
	if did == "" && o.DeletionTimestamp != nil && (o.Status.DID == "" || gone) && len(r.API.Guests(k)) == 0 {
		r.deactivate(k)
		return time.Time{}, r.API.RemoveOfferFinalizer(ctx, k.Workspace, o) // no offering exists, or it cannot be deleted
	}
	if did == "" {
		return r.backoff.between(k, r.Clock.Now(), retryFirst, accountWait), r.updateStatus(ctx, k, o, func(s *v1alpha1.ComputeOfferStatus) {
			s.Guests = int32(len(r.API.Guests(k))) // no receipt can be written
			setReady(s, o, false, reasonNoAccount, why)
		})
	}
	r.backoff.reset(k)
	if why != "" || readyCondition(o).Reason == reasonPDSUnreachable {
		if err := r.probeAccount(ctx, k, o); err != nil {
			return time.Time{}, err
		}
	}
	own, err := r.own(k, o)
	if err != nil {
		return time.Time{}, err
	}
	guests, now := r.API.Guests(k), r.Clock.Now()
	if o.DeletionTimestamp != nil {
		return time.Time{}, r.finalize(ctx, k, o, own, len(guests))
	}
	waits, soon := stalledGuest(o, guests, now)
	requeueAt, err = r.syncPublished(ctx, k, o, did, own, waits)
	if waits == "" && readyCondition(o).Reason == reasonNoProvider {
		r.enqueueAll(r.declined.changed(k))
	}
	if !soon.IsZero() && soon.Before(requeueAt) {
		requeueAt = soon
	}
	return requeueAt, err
}

// syncPublished publishes an active offer, and deletes its expired records if a garbage collection
// is due. If a deployment is still waiting for a provider, the "waits" argument contains the
// deployment's name.
func (r *offerReconciler) syncPublished(ctx context.Context, k Key, o *v1alpha1.ComputeOffer, did string, own market.Own, waits string) (requeueAt time.Time, err error) {
	now, ref := r.Clock.Now(), o.Status.Offering
	r.gc.observeDisks(k, o, now)
	due, collected := r.gc.due(k, o), false
	if awake.Reached(due, now) { // otherwise only the status needs an update
		published, err := r.publish(ctx, k, o, did, own)
		if err != nil {
			return time.Time{}, err
		}
		ref = &v1alpha1.RecordReference{URI: published.Uri, CID: published.Cid}
		// Postpone the garbage collection while the cached offer has no status.did. The collection
		// enqueues requests, and those requests would be ignored. Setting status.did enqueues the
		// offer again.
		if due, collected = now.Add(gcInterval), o.Status.DID != ""; collected {
			if _, err := r.collectGarbage(ctx, k, o, own); err != nil {
				return time.Time{}, err
			}
		}
	}
	err = r.updateStatus(ctx, k, o, func(s *v1alpha1.ComputeOfferStatus) {
		s.DID, s.Guests, s.Offering = did, r.countGuests(k), ref
		r.setPublished(s, o, waits)
	})
	if err == nil && collected {
		r.gc.done(k, o, due)
	}
	return due.Round(0), err // the offering also ages during sleep
}

// followed returns the accounts that the bidder must watch for an offer. These are the accounts
// that may rent, and the accounts that still have guests to release.
func (r *Environment) followed(k Key, o *v1alpha1.ComputeOffer) []string {
	dids := slices.DeleteFunc(r.requesters(o), func(did string) bool { return did == market.Vouched })
	for _, d := range r.API.Guests(k) {
		dids = append(dids, d.Spec.Tenant)
	}
	slices.Sort(dids)
	return slices.Compact(dids)
}

// conflictingOffer returns another offer that uses the same account and takes precedence over o. It
// returns nil if there is none. Only one offer can be active, because an account has only one
// offering record and one bid per request.
func (r *offerReconciler) conflictingOffer(k Key, o *v1alpha1.ComputeOffer) *v1alpha1.ComputeOffer {
	if len(r.API.Guests(k)) > 0 {
		return nil // an offer with guests never yields
	}
	for _, other := range r.API.Offers(k.Workspace) {
		if other.Name == o.Name || other.Spec.RepoRef != o.Spec.RepoRef {
			continue
		}
		older := other.CreationTimestamp.Before(&o.CreationTimestamp) || other.CreationTimestamp.Equal(&o.CreationTimestamp) && other.Name < o.Name
		if older || len(r.API.Guests(Key{Workspace: k.Workspace, Offer: other.Name})) > 0 {
			return other
		}
	}
	return nil
}

// yieldTo deactivates the offer o, because the other given offer takes precedence. It does not
// change the account's records.
func (r *offerReconciler) yieldTo(ctx context.Context, k Key, o, first *v1alpha1.ComputeOffer) error {
	r.deactivate(k)
	if o.DeletionTimestamp != nil {
		return r.API.RemoveOfferFinalizer(ctx, k.Workspace, o)
	}
	if o.Status.DID != "" { // the other offer was waiting for this offer's guests to end
		r.Enqueue(Key{Workspace: k.Workspace, Offer: first.Name})
	}
	return r.updateStatus(ctx, k, o, func(s *v1alpha1.ComputeOfferStatus) {
		s.DID, s.Guests, s.Offering = "", 0, nil
		setReady(s, o, false, reasonAlreadyOffered, fmt.Sprintf(
			"ComputeOffer %q already uses AtprotoRepo %q: delete one of the offers, or recreate this one with another account", first.Name, o.Spec.RepoRef.Name))
	})
}

// deactivate stops following an offer's requesters and clears its garbage collection schedule.
func (r *offerReconciler) deactivate(k Key) {
	r.Follow(k, nil)
	r.gc.forget(k)
}

// publish writes the offering if it has changed or needs a refresh.
func (r *offerReconciler) publish(ctx context.Context, k Key, o *v1alpha1.ComputeOffer, did string, own market.Own) (market.Ref, error) {
	was := ""
	is, err := read[socialweb.MarketOffering](ctx, func(ctx context.Context, key atproto.Key) (*atproto.Record, error) {
		rec, err := own.Get(ctx, key)
		if rec != nil {
			was = rec.CID
		}
		return rec, err
	}, did, offeringKey)
	if err != nil {
		return market.Ref{}, err
	}
	now, wasDown := r.Clock.Now(), true
	v := offering(o)
	if is != nil {
		v.RefreshedAt = is.Value.RefreshedAt
		at, err := time.Parse(time.RFC3339, v.RefreshedAt)
		_, cid, eerr := market.Encode(v)
		if err == nil && eerr == nil && cid == is.Ref.Cid && now.Sub(at).Abs() < refreshAfter {
			return is.Ref, nil
		}
		wasDown = err != nil || now.Sub(at).Abs() > downtimeThreshold
	}
	if wasDown { // This must precede the new offering.
		if err := r.cancelNotices(ctx, k, o, did, own); err != nil {
			return market.Ref{}, err
		}
	}
	v.RefreshedAt = now.UTC().Format(time.RFC3339)
	return market.Put(ctx, own, did, offeringKey, v, was)
}

// offering returns the public record for an offer.
func offering(o *v1alpha1.ComputeOffer) *socialweb.MarketOffering {
	v := &socialweb.MarketOffering{LargestGuest: sizeOf(o.Spec.LargestGuest), KeepUnreachableSeconds: int64(*o.Spec.KeepUnreachableSeconds)}
	v.Features = []string{market.FeaturePower, market.FeatureConnections}
	if offersKeep(o) {
		v.Features = append(v.Features, market.FeatureKeep)
	}
	for _, i := range o.Spec.Images {
		image := &socialweb.MarketOffering_Image{Name: i.Name}
		image.Architecture, image.Isolation = platformOf(o, &i)
		if i.Description != "" {
			image.Description = &i.Description
		}
		v.Images = append(v.Images, image)
	}
	if o.Spec.Price != nil {
		v.Price = priceOf(o)
	}
	if why := unavailableReason(o); why != "" {
		v.Unavailable = &why
	}
	if o.Spec.Region != "" {
		v.Region = &o.Spec.Region
	}
	return v
}

// finalize deletes the offering record of a deleted offer, and removes the offer's finalizer. It
// does so only when the offer has no guests, claims or open bids.
func (r *offerReconciler) finalize(ctx context.Context, k Key, o *v1alpha1.ComputeOffer, own market.Own, guests int) error {
	open, err := r.collectGarbage(ctx, k, o, own)
	if err != nil {
		return err
	}
	if left := max(guests, open); left > 0 {
		return r.updateStatus(ctx, k, o, func(s *v1alpha1.ComputeOfferStatus) {
			s.Guests = r.countGuests(k)
			setReady(s, o, false, reasonEnding, fmt.Sprintf("the offer will be deleted after its %d guests have ended", left))
		})
	}
	is, err := own.Get(ctx, offeringKey)
	if err != nil {
		return err
	}
	if is != nil {
		if err := own.Delete(ctx, offeringKey, is.CID); err != nil {
			return err
		}
	}
	return r.API.RemoveOfferFinalizer(ctx, k.Workspace, o)
}

// updateStatus applies change to the offer's status, and writes the status if it differs.
func (r *offerReconciler) updateStatus(ctx context.Context, k Key, o *v1alpha1.ComputeOffer, change func(*v1alpha1.ComputeOfferStatus)) error {
	next := o.DeepCopy()
	change(&next.Status)
	r.setProblems(k, o, &next.Status)
	r.setTenantsReachable(k, o, &next.Status)
	r.setIsolated(k, o, &next.Status)
	if c, was := meta.FindStatusCondition(next.Status.Conditions, v1alpha1.ConditionReady), readyCondition(o); c != nil && c.Status == was.Status {
		c.LastTransitionTime = was.LastTransitionTime // setProblems may have reverted a transition
	}
	r.log.record(ctx, k, readyCondition(next))
	if sameStatus(&next.Status, &o.Status) {
		return nil
	}
	if err := r.API.UpdateOffer(ctx, k.Workspace, next); err != nil {
		return err
	}
	logRecoveryNeeded(ctx, o, next)
	return nil
}

// pickupTimeout is how long a hosting controller may take to pick up a new deployment.
const pickupTimeout = time.Minute

// stalledGuest returns the name of a deployment that has waited longer than pickupTimeout for the
// offer's provider. The name is empty if there is none. The second result is the time of the next
// check, or zero if no deployment is waiting.
func stalledGuest(o *v1alpha1.ComputeOffer, guests []*v1alpha1.ManagedDeployment, now time.Time) (name string, soon time.Time) {
	for _, g := range guests {
		taken := meta.FindStatusCondition(g.Status.Conditions, v1alpha1.ConditionReady) != nil && g.Status.DiagnosticCode != codeProviderUnknown
		if taken || !isNew(g) || g.DeletionTimestamp != nil || g.Spec.Provider != o.Spec.Provider {
			continue
		}
		at := g.CreationTimestamp.Add(pickupTimeout)
		if !now.Before(at) {
			name, at = g.Name, now.Add(pickupTimeout)
		}
		if soon.IsZero() || at.Before(soon) {
			soon = at
		}
	}
	return name, soon
}

// readyCondition returns the offer's Ready condition, or the zero value.
func readyCondition(o *v1alpha1.ComputeOffer) metav1.Condition {
	if c := meta.FindStatusCondition(o.Status.Conditions, v1alpha1.ConditionReady); c != nil {
		return *c
	}
	return metav1.Condition{}
}

func setReady(s *v1alpha1.ComputeOfferStatus, o *v1alpha1.ComputeOffer, ready bool, reason, message string) {
	status := metav1.ConditionFalse
	if ready {
		status = metav1.ConditionTrue
	}
	s.ObservedGeneration = o.Generation
	meta.SetStatusCondition(&s.Conditions, metav1.Condition{
		Type: v1alpha1.ConditionReady, Status: status, Reason: reason, Message: message, ObservedGeneration: o.Generation,
	})
}
