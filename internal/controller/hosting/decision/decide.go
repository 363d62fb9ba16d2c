// Package decision computes the next status and action for a ManagedDeployment from its observed
// state. It does no I/O, reads no clock and keeps no state.
package decision

import (
	"cmp"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// Verb is the action to take after the status is written.
type Verb string

const (
	// Wait means that no action is needed now.
	Wait Verb = "Wait"
	// Apply makes the provider apply the plan.
	Apply Verb = "Apply"
	// Delete makes the provider delete the guests.
	Delete Verb = "Delete"
	// Keep makes the provider end the guest, and keep its disk until Decision.KeepUntil.
	Keep Verb = "Keep"
	// Undelete makes the provider assign a kept disk to the deployment.
	Undelete Verb = "Undelete"
	// Rebuild restores the spec from the ledger.
	Rebuild Verb = "Rebuild"
	// RemoveFinalizer completes the deletion after the guests are gone.
	RemoveFinalizer Verb = "RemoveFinalizer"
)

// Observed contains all inputs of a decision.
type Observed struct {
	// Deployment is the object to reconcile. It may come from a cache.
	Deployment *v1alpha1.ManagedDeployment
	// Host is the controller's host. OwnDisk is true if the provider stores guests on that host's disk.
	Host    string
	OwnDisk bool
	// Keeper is true if the provider can keep disks.
	Keeper bool
	// Fingerprint identifies the provider's plan for the spec. Refused is set if the provider
	// cannot make a plan for the spec.
	Fingerprint string
	Refused     error
	// Seen is the provider's report on the guests.
	Seen *provider.Observed
	// StorageUnavailable means that the provider cannot reach its ledgers. In that case, the Seen
	// field is empty.
	StorageUnavailable bool
	// Failed is the error of the last provider call for this generation, or nil. The call is not retried
	// before NotBefore.
	Failed    error
	NotBefore time.Time
	// Since is when the controller first saw the current generation or the deletion.
	Since time.Time
	// Now is the controller's time.
	Now time.Time
}

// Decision is the result of Decide.
type Decision struct {
	// Do is the action to take after the status is written.
	Do Verb
	// Status is the next status. It is written only if Changed is true.
	Status  v1alpha1.ManagedDeploymentStatus
	Changed bool
	// KeepUntil is the time until which the disk is kept if the action is Keep.
	KeepUntil time.Time
	// RequeueAt is the time of the next reconcile. Zero means no requeue.
	RequeueAt time.Time
}

// Decide returns the next status and action for a deployment.
func Decide(observed *Observed) Decision {
	copied := *observed
	o, d := &copied, observed.Deployment
	out := Decision{Do: Wait, Status: *d.Status.DeepCopy()}
	switch {
	case OnOtherHost(d, o.Host):
		out.decideOnOtherHost(o)
		return out
	case d.DeletionTimestamp != nil:
		out.decideDeletion(o)
	default:
		out.decideWork(o)
		out.recordGuests(o)
	}
	out.recordKeptUntil(o)
	switch {
	case out.Do == Wait, out.Do == Rebuild:
		o.Failed = nil // the call took effect despite the error, or is no longer needed
	case out.Do != RemoveFinalizer && o.Now.Before(o.NotBefore):
		out.Do, out.RequeueAt = Wait, o.NotBefore
	}
	if out.Do == Apply {
		out.recordIntent(o)
	}
	out.summarize(o)
	out.Changed = !equality.Semantic.DeepEqual(out.Status, d.Status)
	if at := o.Since.Add(startupStatusDelay); out.Changed && out.stillProvisioning(d) && o.Now.Before(at) {
		out.Changed = false
		if out.RequeueAt.IsZero() || at.Before(out.RequeueAt) {
			out.RequeueAt = at
		}
	}
	return out
}

// startupStatusDelay is how long the controller waits before it reports that guests are starting.
// Most guests are running before the delay is over, which saves a status write.
const startupStatusDelay = time.Second

// stillProvisioning reports whether the next status would only repeat that the guests are starting.
func (out *Decision) stillProvisioning(d *v1alpha1.ManagedDeployment) bool {
	provisioning := out.Status.Phase == v1alpha1.DeploymentProvisioning && d.Status.Phase == v1alpha1.DeploymentProvisioning
	return out.Do == Wait && provisioning && out.Status.DiagnosticCode == d.Status.DiagnosticCode && d.DeletionTimestamp == nil
}

// OnOtherHost reports whether the guests are on another host's disk. Only that host's controller may change them.
func OnOtherHost(d *v1alpha1.ManagedDeployment, host string) bool {
	has := cmp.Or(d.Status.Host, d.Annotations[v1alpha1.AnnotationHost])
	return has != "" && has != host
}

// hostTimeout is how long another host may take to apply a change before it is reported as lost.
const hostTimeout = 5 * time.Minute

// decideOnOtherHost handles a deployment whose guests are on another host. It never changes those
// guests. If the other host does not apply a change within hostTimeout, it reports a problem.
func (out *Decision) decideOnOtherHost(o *Observed) {
	d := o.Deployment
	if d.DeletionTimestamp == nil && (d.Status.ObservedGeneration == d.Generation || d.Spec.Paused || d.Status.DiagnosticCode != "") {
		return
	}
	if at := o.Since.Add(hostTimeout); o.Now.Before(at) {
		out.RequeueAt = at
		return
	}
	out.Status.DiagnosticCode = provider.CodeHostLost
	out.ready(o)
	out.Changed = !equality.Semantic.DeepEqual(out.Status, d.Status)
}

// decideDeletion handles a deployment that is being deleted. It decides to call the provider even
// if there are no guests, because a delayed provider call could still create guests.
func (out *Decision) decideDeletion(o *Observed) {
	switch {
	case !slices.Contains(o.Deployment.Finalizers, v1alpha1.FinalizerGuests):
	case ledgerMissing(o): // Wait, because a deletion would succeed without stopping the guests.
	case o.Seen.Ledger != nil && o.Seen.Ledger.Deleted, isTaken(o.Failed):
		out.Do = RemoveFinalizer
	default:
		if out.Do, out.KeepUntil = Delete, keepUntil(o); !out.KeepUntil.IsZero() {
			out.Do = Keep
		}
	}
}

// isTaken reports whether the error means that the deployment's identity belongs to another
// deployment. In that case, this deployment never had guests.
func isTaken(failed error) bool {
	code, _ := provider.CodeOf(failed)
	return code == provider.CodeIdentityTaken
}

// decideWork handles a deployment that is not being deleted.
func (out *Decision) decideWork(o *Observed) {
	l := o.Seen.Ledger
	switch {
	case ledgerMissing(o), l != nil && l.Deleting:
	case awaitsKeptDisk(o):
		out.Do = Undelete
	case rebuildRequested(o.Deployment) && l.Plan != nil:
		out.Do = Rebuild
	case o.Deployment.Spec.Paused, o.Refused != nil, ledgerAhead(o):
	case l == nil, !l.Applied, l.Fingerprint != o.Fingerprint:
		out.Do = Apply
	case StoreBehind(o):
		// The ledger is newer than the deployment, but the spec matches the ledger's plan. Call
		// Apply anyway to update the ledger's token and generation. Without that update, the ledger
		// would still count as newer, and would block the next edit of the spec.
		out.Do = Apply
	default:
		for i := range o.Seen.Guests {
			g := &o.Seen.Guests[i]
			switch {
			case !g.Down || g.DiskLost:
			case !o.Now.Before(g.NotBefore):
				out.Do, out.RequeueAt = Apply, time.Time{}
				return
			case out.RequeueAt.IsZero() || g.NotBefore.Before(out.RequeueAt):
				out.RequeueAt = g.NotBefore
			}
		}
	}
}

// recordIntent writes the plan and the host to the status before the provider is called. If the
// controller crashes during the call, the next controller uses these values to find the same
// guests.
func (out *Decision) recordIntent(o *Observed) {
	out.Status.PlanFingerprint = o.Fingerprint
	if o.OwnDisk {
		out.Status.Host = o.Host
	}
}
