package bidder

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// This file decides whether a published offer is Ready. The problems that it reports do not affect
// existing guests.

// These are the reasons for Ready=False when the host has no network.
const (
	reasonPDSUnreachable        = "PDSUnreachable"
	reasonRequestersUnreachable = "RequestersUnreachable"
)

const (
	// accountInterval is how often the conditions of an offer's AtprotoRepo are read. It is also
	// the maximum backoff while the host has no network.
	accountInterval = 30 * time.Second
	// requesterGrace is how long a requester's PDS must be unreachable before that affects the offer.
	requesterGrace = 15 * time.Second
)

const (
	networkRemedy                = "check this host's network, DNS and clock; bidding resumes automatically"
	messageRequestersUnreachable = "no request can be received, because the PDS of every requester is unreachable: " + networkRemedy
)

// failing returns a condition of an offer if it is False, and otherwise nil.
func failing(o *v1alpha1.ComputeOffer, kind string) *metav1.Condition {
	if c := meta.FindStatusCondition(o.Status.Conditions, kind); c != nil && c.Status == metav1.ConditionFalse {
		return c
	}
	return nil
}

// unavailableReason returns the public reason why an offer's provider cannot start guests, or "". It omits the
// condition's message, which can contain the host's paths.
func unavailableReason(o *v1alpha1.ComputeOffer) string {
	c := failing(o, v1alpha1.ConditionProviderReady)
	switch {
	case c == nil:
		return ""
	case causes[c.Reason] == "":
		return codeProviderFailed + " (" + causes[codeProviderFailed] + ")"
	}
	return c.Reason + " (" + causes[c.Reason] + ")"
}

// setPublished sets an offer's Ready condition after the offering record has been published. If a
// deployment is still waiting for a provider, the "waits" argument contains the deployment's name.
func (r *offerReconciler) setPublished(s *v1alpha1.ComputeOfferStatus, o *v1alpha1.ComputeOffer, waits string) {
	unreachable := r.unreachable()
	switch provider, images := failing(o, v1alpha1.ConditionProviderReady), failing(o, v1alpha1.ConditionImagesReady); {
	case provider != nil:
		setReady(s, o, false, provider.Reason, "bidding is paused: "+provider.Message)
	case unreachable != nil:
		setReady(s, o, false, unreachable.Reason, "bidding is paused: "+unreachable.Message)
	case waits != "":
		setReady(s, o, false, reasonNoProvider, fmt.Sprintf("ManagedDeployment %s is waiting for a hosting controller with provider %q, so bidding is paused: start such a controller, or correct spec.provider", waits, o.Spec.Provider))
	case images != nil:
		setReady(s, o, false, images.Reason, "requests for some images fail: "+images.Message)
	case r.NamedOnly && slices.Contains(o.Spec.Requesters, Anyone):
		setReady(s, o, false, reasonUnheard, "the offer is published and spec.requesters contains *, but only requests from listed accounts are received: "+
			"start the controller with --market-events (standalone: marketEvents)")
	case r.JetstreamDown != nil && r.JetstreamDown() && slices.Contains(o.Spec.Requesters, Anyone):
		setReady(s, o, false, reasonJetstreamDown, "the Jetstream does not answer, so only requests from listed accounts and current tenants are received: "+
			"check this host's network, or name another Jetstream in --market-events (standalone: marketEvents)")
	default:
		setReady(s, o, true, reasonPublished, "")
	}
}

// isOutage reports whether a call for the account's records has failed because the account's PDS
// did not respond.
func isOutage(err error) bool {
	return apierrors.IsServiceUnavailable(err) || apierrors.IsTimeout(err)
}

// probeAccount reads a record to test whether the account's PDS is reachable. The AtprotoRepo's
// conditions are not enough, because they can be outdated if the PDS has not been called recently.
func (r *offerReconciler) probeAccount(ctx context.Context, k Key, o *v1alpha1.ComputeOffer) error {
	own, err := r.API.Own(k.Workspace, o.Spec.RepoRef.Name)
	if err == nil {
		_, err = own.Get(ctx, offeringKey)
	}
	return err
}

// reportOutage writes to an offer's status that the PDS of the offer's account is unreachable, and
// returns when to retry.
func (r *offerReconciler) reportOutage(ctx context.Context, k Key, o *v1alpha1.ComputeOffer, cause error) (time.Time, error) {
	klog.FromContext(ctx).V(1).Info("Failed to reach the offer's PDS, retrying", "err", cause)
	return r.outages.between(k, r.Clock.Now(), retryFirst, accountInterval), r.updateStatus(ctx, k, o, func(s *v1alpha1.ComputeOfferStatus) {
		s.Guests = r.countGuests(k)
		setReady(s, o, false, reasonPDSUnreachable, fmt.Sprintf("bidding is paused, because the PDS of AtprotoRepo %q is unreachable: %s", o.Spec.RepoRef.Name, networkRemedy))
	})
}

// allRequestersUnreachable reports whether every account that the offer follows has an unreachable
// PDS. If any of these PDSes is reachable, the host's own network is working.
func (r *offerReconciler) allRequestersUnreachable(k Key, o *v1alpha1.ComputeOffer) bool {
	dids := r.followed(k, o)
	return len(dids) > 0 && !slices.ContainsFunc(dids, func(did string) bool {
		return r.problems.get(Key{Workspace: k.Workspace, Offer: k.Offer, Requester: did}) != reasonRequestersUnreachable
	})
}

// readinessLog logs each problem of an offer once, and logs again when the offer recovers. The zero
// value is ready to use.
type readinessLog struct {
	mu      sync.Mutex
	reasons map[Key]string // the logged reason and message of offers that are not Ready
}

func (l *readinessLog) record(ctx context.Context, k Key, ready metav1.Condition) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch was := l.reasons[k]; {
	case ready.Status == metav1.ConditionTrue && was != "":
		delete(l.reasons, k)
		klog.FromContext(ctx).Info("The offer is ready")
	case ready.Status == metav1.ConditionFalse && was != ready.Reason+ready.Message:
		if l.reasons == nil {
			l.reasons = map[Key]string{}
		}
		l.reasons[k] = ready.Reason + ready.Message
		klog.FromContext(ctx).Info("The offer is not ready", "reason", ready.Reason, "message", ready.Message)
	}
}

func (l *readinessLog) forget(k Key) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.reasons, k)
}
