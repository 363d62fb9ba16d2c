// Package decision says what is to be done for a ManagedDeployment, from what was observed
// of it and of its guests. It has no I/O, no clock and no memory.
package decision

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"

	"socialweb.computer/infra-apiserver/internal/hosting/provider"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// Verb is what is to be done, once the status is written.
type Verb string

const (
	// Rest: nothing.
	Rest Verb = "Rest"
	// Apply the plan.
	Apply Verb = "Apply"
	// Delete the guests.
	Delete Verb = "Delete"
	// Rebuild the spec from the ledger.
	Rebuild Verb = "Rebuild"
	// LetGo of the object: nothing of its guests is left.
	LetGo Verb = "LetGo"
)

// Observed is all that a decision depends on.
type Observed struct {
	// Deployment as it was read.
	Deployment *v1alpha1.ManagedDeployment
	// Host is the controller's own, and OwnDisk says that the provider's guests are on its
	// disk.
	Host    string
	OwnDisk bool
	// Plan that follows from the spec has the Fingerprint; Refused is why there is none.
	Fingerprint string
	Refused     error
	// Seen are the guests.
	Seen *provider.Observed
	// StorageUnavailable means that the provider cannot reach its ledgers. Seen is then empty.
	StorageUnavailable bool
	// Failed is what the provider has answered last to an order for this generation, which
	// it isn't given again before NotBefore. Nil: it did as it was told.
	Failed    error
	NotBefore time.Time
	// Since is when the controller first saw what is wanted now.
	Since time.Time
	// Now is the controller's time.
	Now time.Time
}

// Decision on a deployment.
type Decision struct {
	// Do it once the status is written.
	Do Verb
	// Status to write, if it has Changed.
	Status  v1alpha1.ManagedDeploymentStatus
	Changed bool
	// At is when to look again; zero: when something happens.
	At time.Time
}

// Decide what is to be done.
func Decide(observed *Observed) Decision {
	copied := *observed
	o, d := &copied, observed.Deployment
	out := Decision{Do: Rest, Status: *d.Status.DeepCopy()}
	switch {
	case Elsewhere(d, o.Host):
		out.decideElsewhere(o)
		return out
	case d.DeletionTimestamp != nil:
		out.decideEnd(o)
	default:
		out.decideWork(o)
		out.observe(o)
	}
	switch {
	case out.Do == Rest, out.Do == Rebuild:
		o.Failed = nil // it was carried out all the same, or isn't wanted any more
	case out.Do != LetGo && o.Now.Before(o.NotBefore):
		out.Do, out.At = Rest, o.NotBefore
	}
	if out.Do == Apply {
		out.intend(o)
	}
	out.conclude(o)
	out.Changed = !equality.Semantic.DeepEqual(out.Status, d.Status)
	if at := o.Since.Add(startPatience); out.Changed && out.starts(d) && o.Now.Before(at) {
		out.Changed = false
		if out.At.IsZero() || at.Before(out.At) {
			out.At = at
		}
	}
	return out
}

// startPatience is how long guests may take to start before it is written how far they are. Most
// run sooner, and the status says so at once.
const startPatience = time.Second

// starts tells whether the status would say no more than that guests are on their way, as the
// last has announced.
func (out *Decision) starts(d *v1alpha1.ManagedDeployment) bool {
	provisioning := out.Status.Phase == v1alpha1.DeploymentProvisioning && d.Status.Phase == v1alpha1.DeploymentProvisioning
	return out.Do == Rest && provisioning && out.Status.DiagnosticCode == d.Status.DiagnosticCode && d.DeletionTimestamp == nil
}

// Elsewhere tells whether the guests are on the disk of another host, whose controller alone
// may touch them.
func Elsewhere(d *v1alpha1.ManagedDeployment, host string) bool {
	return d.Status.Host != "" && d.Status.Host != host
}

// hostPatience is how long another host may take to do what is wanted before it counts as
// lost.
const hostPatience = 5 * time.Minute

// decideElsewhere of a deployment that another host has: nothing is done in its place. Where
// it doesn't do what is wanted for long, that is said.
func (out *Decision) decideElsewhere(o *Observed) {
	d := o.Deployment
	if d.DeletionTimestamp == nil && (d.Status.ObservedGeneration == d.Generation || d.Spec.Paused || d.Status.DiagnosticCode != "") {
		return
	}
	if at := o.Since.Add(hostPatience); o.Now.Before(at) {
		out.At = at
		return
	}
	out.Status.DiagnosticCode = provider.CodeHostLost
	out.ready(o)
	out.Changed = !equality.Semantic.DeepEqual(out.Status, d.Status)
}

// decideEnd of a deployment that is being deleted. The provider is always told, also of
// guests that it knows nothing of: an order to make them may be late.
func (out *Decision) decideEnd(o *Observed) {
	switch {
	case !slices.Contains(o.Deployment.Finalizers, v1alpha1.FinalizerGuests):
	case ledgerMissing(o): // a deletion would succeed without stopping the guests
	case o.Seen.Ledger != nil && o.Seen.Ledger.Deleted, isTaken(o.Failed):
		out.Do = LetGo
	default:
		out.Do = Delete
	}
}

// isTaken tells whether the identity is another deployment's: this one never had guests.
func isTaken(failed error) bool {
	code, _ := provider.CodeOf(failed)
	return code == provider.CodeIdentityTaken
}

// decideWork of a deployment that shall have guests.
func (out *Decision) decideWork(o *Observed) {
	l := o.Seen.Ledger
	switch {
	case ledgerMissing(o), l != nil && l.Deleting:
	case rebuildRequested(o.Deployment) && l.Plan != nil:
		out.Do = Rebuild
	case o.Deployment.Spec.Paused, o.Refused != nil, ledgerAhead(o):
	case l == nil, !l.Applied, l.Fingerprint != o.Fingerprint:
		out.Do = Apply
	case StoreBehind(o):
		// The plans agree. Aligning token and generation lets the next edit be applied.
		out.Do = Apply
	default:
		for i := range o.Seen.Guests {
			g := &o.Seen.Guests[i]
			switch {
			case !g.Down || g.DiskLost:
			case !o.Now.Before(g.NotBefore):
				out.Do, out.At = Apply, time.Time{}
				return
			case out.At.IsZero() || g.NotBefore.Before(out.At):
				out.At = g.NotBefore
			}
		}
	}
}

// intend writes down what the provider is about to be told. A controller that ends before
// it has heard the answer leaves this, and the next one finds the same guests by it.
func (out *Decision) intend(o *Observed) {
	out.Status.PlanFingerprint = o.Fingerprint
	if o.OwnDisk {
		out.Status.Host = o.Host
	}
}
