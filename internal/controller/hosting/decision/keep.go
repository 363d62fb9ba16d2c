package decision

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// keepUntil applies to a deployment that is being deleted. It returns the time until which the
// provider must keep the disk. The zero time means that the disk is deleted immediately.
func keepUntil(o *Observed) time.Time {
	if !o.Keeper {
		return time.Time{}
	}
	d, seconds := o.Deployment, o.Deployment.Spec.KeepSeconds
	undeleted := d.Spec.KeptDisk != ""
	if l := o.Seen.Ledger; l != nil { // A placeholder has an empty spec.
		seconds, undeleted = cmp.Or(seconds, l.KeepSeconds), undeleted || l.KeptDisk != ""
	}
	period := time.Duration(ptr.Deref(seconds, 0)) * time.Second
	if n, err := strconv.ParseUint(d.Annotations[v1alpha1.AnnotationKeepSeconds], 10, 31); err == nil {
		period, undeleted = time.Duration(n)*time.Second, false
	}
	if period == 0 && !undeleted { // An undeleted disk is kept at least until the time that it was promised.
		return time.Time{}
	}
	// Never start the period before the deletion timestamp, even if this controller's clock is
	// behind the API server's clock. The bidder computes the receipt's keptUntil from that
	// timestamp. An earlier start would delete the disk sooner than the receipt promises.
	if d.DeletionTimestamp.After(o.Now) {
		return d.DeletionTimestamp.Add(period)
	}
	return o.Now.Add(period)
}

// awaitsKeptDisk reports whether the provider has yet to assign spec.keptDisk to the deployment.
func awaitsKeptDisk(o *Observed) bool {
	l := o.Seen.Ledger
	return o.Deployment.Spec.KeptDisk != "" && (l == nil || l.Plan == nil)
}

// neverUndeleted reports whether the deployment has a kept disk from which no guest has been started.
func neverUndeleted(o *Observed) bool {
	l := o.Seen.Ledger
	return l != nil && l.KeptDisk != "" && !l.Applied && o.Deployment.Status.ObservedGeneration == 0 &&
		!slices.ContainsFunc(o.Seen.Guests, func(g provider.Guest) bool { return g.Phase == v1alpha1.GuestRunning })
}

// recordKeptUntil sets the status field that shows how long a deleted guest's disk is kept. The
// bidder needs that field in two cases:
//   - The bidder has restarted.
//   - A restore from a backup has brought back a deployment whose guest was deleted long ago.
func (out *Decision) recordKeptUntil(o *Observed) {
	switch l, deleted := o.Seen.Ledger, o.Deployment.DeletionTimestamp; {
	case l == nil || !l.Deleting:
	case !l.KeptUntil.IsZero():
		out.Status.KeptUntil = new(metav1.NewTime(l.KeptUntil).Rfc3339Copy())
	case deleted != nil && !keepUntil(o).IsZero(): // The deployment specifies a retention period, but no disk is left.
		out.Status.KeptUntil = new(deleted.Rfc3339Copy())
	}
}
