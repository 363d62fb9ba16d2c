package bidder

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	socialwebv1alpha1 "socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// tenantGrace is how long reads of an account must fail before the offer reports it, so that a
// short outage sends no notification.
const tenantGrace = 2 * time.Minute

// tenantOutageReason returns the reason for reads of an account that have failed with err for the
// given time, or "" if there is nothing to report.
func tenantOutageReason(err error, lasted time.Duration) string {
	if lasted < tenantGrace {
		return ""
	}
	reason := market.OutageReason(err)
	if reason == "" && errors.Is(err, atproto.ErrBadData) {
		return socialwebv1alpha1.ReasonPeerUnusable
	}
	return reason
}

// requestOutage returns the reason why a request's account cannot be read, if that concerns the host.
func (r *requestReconciler) requestOutage(k Key, s *Observed) string {
	if s.Remote == nil {
		return ""
	}
	reason := tenantOutageReason(s.Remote.Err, r.backoff.duration(k, s.Now))
	if s.Receipt != nil {
		if market.IsFinal(s.Receipt.Value.State) {
			return ""
		}
		return reason
	}
	// The account is not a tenant yet. It controls its own PDS and did:web, but not the did:plc directory.
	if reason == socialwebv1alpha1.ReasonDirectoryUnavailable && strings.HasPrefix(k.Requester, "did:plc:") {
		return reason
	}
	return ""
}

// directoryBackoff is the maximum backoff of a request that waits for the directory. No event
// announces the end of that outage, and the requester's timeout starts again at that moment.
const directoryBackoff = time.Minute

// longestBackoff returns the maximum backoff of a request during the outage that has the given reason.
func longestBackoff(reason string) time.Duration {
	if reason == socialwebv1alpha1.ReasonDirectoryUnavailable {
		return directoryBackoff
	}
	return maxOutageBackoff
}

// reportTenant stores why the account of a key cannot be read, and enqueues the offer if that has changed.
func (r *Environment) reportTenant(k Key, reason string) {
	if r.tenantOutages.set(k, reason) {
		r.Enqueue(k.offerKey())
	}
}

// setTenantsReachable sets the condition TenantsReachable while an account cannot be read, and
// otherwise removes it. The messages contain no text from that account's servers.
func (r *offerReconciler) setTenantsReachable(k Key, o *v1alpha1.ComputeOffer, s *v1alpha1.ComputeOfferStatus) {
	found := r.tenantOutages.of(k)
	for _, cause := range []struct{ reason, format string }{
		{socialwebv1alpha1.ReasonDirectoryUnavailable, "the directory that serves the DID document of %.256q does not answer, so new guests wait, and a move of the account would go unnoticed: " +
			"check this host's network, or wait for the directory"},
		{socialwebv1alpha1.ReasonPeerPDSUnavailable, "the PDS of tenant %.256q does not answer, so its guests can be neither changed nor released: " +
			"check this host's network, or tell the tenant"},
		{socialwebv1alpha1.ReasonPeerInactive, "the account of tenant %.256q is inactive or gone, so its guests can be neither changed nor released: " +
			"tell the tenant, or evict the guests"},
		{socialwebv1alpha1.ReasonPeerUnusable, "the records of tenant %.256q cannot be verified, so its guests can be neither changed nor released: " +
			"ask the tenant to check its PDS and its DID document"},
	} {
		if affected := found[cause.reason]; affected != nil {
			meta.SetStatusCondition(&s.Conditions, metav1.Condition{
				Type: v1alpha1.ConditionTenantsReachable, Status: metav1.ConditionFalse, ObservedGeneration: o.Generation,
				Reason: cause.reason, Message: fmt.Sprintf(cause.format, affected.Requester),
			})
			return
		}
	}
	meta.RemoveStatusCondition(&s.Conditions, v1alpha1.ConditionTenantsReachable)
}
