package bidder

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// These constants are the reasons for a request's problems. They appear in the status of the
// request's offer. The first two belong to the Ready condition, and the others belong to the
// RecoveryNeeded condition.
const (
	reasonRateLimited       = "RateLimited"
	reasonPrivatePDS        = "PrivatePDS"
	reasonDeploymentMissing = "DeploymentMissing"
	reasonUnknownClaimant   = "UnknownClaimant"
	reasonDrainMissed       = "DrainMissed"
	reasonEvictionMissed    = "EvictionMissed"
	reasonLedgerAhead       = codeLedgerAhead
)

const messageRateLimited = "the account's PDS is rate limiting the bidder, so bids and receipts are delayed until the limit resets; released guests are still stopped"

// problems collects the reasons why the requests of each offer are blocked. The reasons are kept
// only in memory, because every request is reconciled again after a restart. The zero value is
// ready to use.
type problems struct {
	mu      sync.Mutex
	reasons map[Key]string
}

// set stores the reason for a key, and reports whether the reason changed. An empty reason removes
// the key's entry.
func (p *problems) set(k Key, reason string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.reasons[k] == reason {
		return false
	}
	if p.reasons == nil {
		p.reasons = map[Key]string{}
	}
	if p.reasons[k] = reason; reason == "" {
		delete(p.reasons, k)
	}
	return true
}

// get returns the reason for a key, or "".
func (p *problems) get(k Key) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.reasons[k]
}

// of returns an offer's problems as a map from each reason to one affected key. It
// picks the smallest key for each reason, so that the status messages stay stable.
func (p *problems) of(offer Key) map[string]*Key {
	p.mu.Lock()
	defer p.mu.Unlock()
	out := map[string]*Key{}
	for k, reason := range p.reasons {
		if k.offerKey() == offer && (out[reason] == nil || k.GetName() < out[reason].GetName()) {
			out[reason] = &k
		}
	}
	return out
}

// named returns the keys of an offer's blocked requests whose receipts have one of the record keys.
func (p *problems) named(offer Key, receipts []string) (keys []Key) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for k := range p.reasons {
		if k.offerKey() == offer && slices.Contains(receipts, market.BidKey(k.rfpURI())) {
			keys = append(keys, k)
		}
	}
	return keys
}

// forget drops the reasons of a deleted offer.
func (p *problems) forget(offer Key) {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.reasons, func(k Key, _ string) bool { return k.offerKey() == offer })
}

// report stores the reason why a key is blocked, and enqueues the offer if the reason has changed.
func (r *Environment) report(k Key, reason string) {
	if r.problems.set(k, reason) {
		r.Enqueue(k.offerKey())
	}
}

// setProblems updates an offer's status with the problems of the offer's requests. The messages
// contain no text from a requester's records or PDS.
func (r *offerReconciler) setProblems(k Key, o *v1alpha1.ComputeOffer, s *v1alpha1.ComputeOfferStatus) {
	found := r.problems.of(k)
	switch private := found[reasonPrivatePDS]; {
	case found[reasonRateLimited] != nil:
		setReady(s, o, false, reasonRateLimited, messageRateLimited)
	case private != nil && slices.Contains(r.requesters(o), private.Requester) && meta.IsStatusConditionTrue(s.Conditions, v1alpha1.ConditionReady):
		setReady(s, o, false, reasonPrivatePDS, fmt.Sprintf(
			"cannot read requester %.256q because its PDS or DID document has a private address: "+
				"start the controller with --allow-private-pds, or remove the requester from spec.requesters (standalone: allowPrivateAddresses, offer.requesters)", private.Requester))
	case found[reasonRequestersUnreachable] != nil && r.allRequestersUnreachable(k, o) && meta.IsStatusConditionTrue(s.Conditions, v1alpha1.ConditionReady):
		setReady(s, o, false, reasonRequestersUnreachable, messageRequestersUnreachable)
	}
	c := metav1.Condition{Type: v1alpha1.ConditionRecoveryNeeded, Status: metav1.ConditionTrue, ObservedGeneration: o.Generation}
	switch missing := found[reasonDeploymentMissing]; {
	case found[reasonUnknownClaimant] != nil:
		c.Reason, c.Message = reasonUnknownClaimant, fmt.Sprintf(
			"the account holds guests that are older than this offer: unless another installation hosts them, run `kubectl infra rebuild --offer %s`, "+
				"or `kubectl infra recover` if their machine is lost", o.Name)
	case missing != nil:
		c.Reason, c.Message = reasonDeploymentMissing, fmt.Sprintf(
			"ManagedDeployment %s was lost and has not been rebuilt from the ledger yet: check its Ready condition, or raise the TenantQuota of %.256q if the deployment does not exist",
			market.BidKey(missing.rfpURI()), missing.Requester)
	case found[reasonDrainMissed] != nil:
		c.Reason, c.Message = reasonDrainMissed, "spec.drain.at passed before it was announced to the requesters, so their guests are kept: set a new time, or remove spec.drain"
	case found[reasonEvictionMissed] != nil:
		c.Reason, c.Message = reasonEvictionMissed, fmt.Sprintf(
			"spec.eviction.at of ManagedDeployment %s passed before it was announced to the requester, so the guest is kept: set a new time, or remove spec.eviction",
			market.BidKey(found[reasonEvictionMissed].rfpURI()))
	case found[reasonLedgerAhead] != nil:
		c.Reason, c.Message = reasonLedgerAhead, fmt.Sprintf(
			"the provider's ledger is newer than ManagedDeployment %[1]s, as after a restore, so its guest is not changed or restarted: run `kubectl infra rebuild %[1]s`",
			market.BidKey(found[reasonLedgerAhead].rfpURI()))
	default:
		meta.RemoveStatusCondition(&s.Conditions, c.Type)
		return
	}
	meta.SetStatusCondition(&s.Conditions, c)
}

// logRecoveryNeeded logs the RecoveryNeeded condition of an offer if the condition is new or has changed.
func logRecoveryNeeded(ctx context.Context, before, o *v1alpha1.ComputeOffer) {
	was := meta.FindStatusCondition(before.Status.Conditions, v1alpha1.ConditionRecoveryNeeded)
	if c := meta.FindStatusCondition(o.Status.Conditions, v1alpha1.ConditionRecoveryNeeded); c != nil && (was == nil || was.Message != c.Message) {
		klog.FromContext(ctx).Info("The offer needs recovery", "reason", c.Reason, "message", c.Message)
	}
}
