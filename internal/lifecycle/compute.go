package lifecycle

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// ContractVerb is the action that DecideContract chooses.
type ContractVerb string

const (
	// Leave makes no change.
	Leave ContractVerb = "Leave"
	// Withdraw moves an unclaimed ComputeContract from Pending to Released. The update must specify
	// the resourceVersion, because another controller may claim the ComputeContract concurrently.
	Withdraw ContractVerb = "Withdraw"
	// Return sets spec.release.
	Return ContractVerb = "Return"
	// Remove deletes the ComputeContract.
	Remove ContractVerb = "Remove"
	// Free removes the finalizer.
	Free ContractVerb = "Free"
)

// Holder describes the deployment that owns a ComputeContract: whether it exists, and whether its
// status shows the ComputeContract's outcome yet.
type Holder int

const (
	// HolderNone means that no deployment owns the ComputeContract.
	HolderNone Holder = iota
	// HolderUnaware means that the deployment has not recorded the outcome yet.
	HolderUnaware
	// HolderKnows means that the deployment has recorded the outcome or does not need it.
	HolderKnows
	// HolderGone means that the deployment no longer exists.
	HolderGone
)

// HolderOf reports whether deployment d, which owns cc, is still waiting to record the outcome of
// cc.
func HolderOf(d *Deployment, cc *v1alpha1.ComputeContract) Holder {
	for i := range d.Status.Requests {
		r := &d.Status.Requests[i]
		if r.UID != cc.UID {
			continue
		}
		// The outcome of a staged or removed contract is not needed, unless the deployment is being deleted.
		if terminal(d.lastPhase(r.Contract)) || r.Superseded && d.DeletionTimestamp == nil {
			return HolderKnows
		}
	}
	// The outcome of an entry in status.replacements is not needed either.
	if slices.ContainsFunc(d.Status.Replacements, func(r v1alpha1.ContractRequest) bool { return r.UID == cc.UID }) {
		return HolderKnows
	}
	return HolderUnaware
}

// DecideContract returns the action for a ComputeContract and the time of its next reconcile. Zero
// means no requeue.
func DecideContract(cc *v1alpha1.ComputeContract, h Holder, now time.Time) (verb ContractVerb, at time.Time) {
	deleting := cc.DeletionTimestamp != nil
	if !Finished(cc) {
		// If the owner is on another API server and appears to be missing, do not release the
		// guest. That server's store may have been lost or restored from a backup, so the owner's
		// absence does not prove that a user deleted it.
		ownerElsewhere := cc.Annotations[v1alpha1.AnnotationOwner] != "" && cc.Status.RequestedAt != nil
		unwanted := deleting || h == HolderGone && !ownerElsewhere
		switch pending := cc.Status.Phase == "" || cc.Status.Phase == v1alpha1.ComputePending; {
		case pending && (unwanted || cc.Spec.Release):
			return Withdraw, time.Time{}
		case unwanted && !cc.Spec.Release:
			return Return, time.Time{}
		}
		return Leave, time.Time{}
	}
	switch {
	case deleting && h != HolderUnaware && slices.Contains(cc.Finalizers, v1alpha1.FinalizerRelease):
		return Free, time.Time{}
	case deleting:
		return Leave, time.Time{}
	case h == HolderGone:
		return Remove, time.Time{}
	}
	at = copyExpiry(cc)
	if ttl := cc.Spec.TTLSecondsAfterFinished; ttl != nil && cc.Status.FinishedAt != nil {
		at = cc.Status.FinishedAt.Add(time.Duration(*ttl) * time.Second)
	}
	if !at.IsZero() && !at.After(now) {
		return Remove, time.Time{}
	}
	return Leave, at
}

// HolderUID returns the UID of the deployment that controls a ComputeContract, or "".
func HolderUID(cc *v1alpha1.ComputeContract) types.UID {
	if ref := OwnerOf(cc); ref != nil {
		return ref.UID
	}
	return ""
}
