package requester

import (
	"context"
	"fmt"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// observeHealth adds the probe result and the AtprotoRepo's access to s. It does no I/O.
func (r *contractReconciler) observeHealth(k Key, s *Observed) {
	if r.Reachable != nil {
		s.Reachable = r.Reachable(k, s.Contract)
	}
	if r.Maintenance != nil {
		s.Maintenance = r.Maintenance(k, s.Contract)
	}
	if r.Failure != nil {
		s.Failure = r.Failure(k, s.Contract)
	}
	if a := s.Contract.Status.Attempt; a != nil {
		s.ReadOnly = r.API.AccountOf(k.Workspace, a.Repo) == nil
	}
}

// observeTime adds the current time to s. It reads the clock first, and the time of the last
// wake-up second. If the order were reversed, a sleep between the two reads would count as running
// time.
func (r *contractReconciler) observeTime(s *Observed) {
	if s.Now = r.Clock.Now(); r.AwakeSince != nil {
		s.AwakeSince = r.AwakeSince()
	}
}

// writeFailed updates a contract's status to report that the contract's records could not be
// written. It returns writeErr unchanged, so that the queue can use the error's suggested retry
// delay.
func (r *contractReconciler) writeFailed(ctx context.Context, k Key, c *v1alpha1.ComputeContract, writeErr error) error {
	if ctx.Err() != nil || apierrors.IsConflict(writeErr) {
		return writeErr
	}
	s := &Observed{Contract: c, WriteErr: writeErr}
	r.observeTime(s)
	r.observeHealth(k, s)
	if status := Decide(r.rules(), s).Status; status != nil {
		next := c.DeepCopy()
		next.Status = *status
		written, err := r.API.UpdateStatus(ctx, next)
		if err != nil {
			return err // retry soon, not after the suggested delay
		}
		recordEvents(framework.RecorderFor(k.Workspace, r.Recorder), klog.FromContext(ctx), c, written)
	}
	return writeErr
}

// reportHealth sets the conditions GuestReachable and RecordsWritable. Each is absent until its
// first fault. The messages are constant, so a lasting fault causes only one write.
func (d *decider) reportHealth() {
	if d.a == nil {
		return
	}
	switch {
	case d.Reachable == nil:
	case *d.Reachable:
		d.recovered(v1alpha1.ConditionGuestReachable, v1alpha1.ReasonGuestReachable)
	default:
		d.setCondition(v1alpha1.ConditionGuestReachable, metav1.ConditionFalse, v1alpha1.ReasonGuestUnreachable,
			"the guest does not answer SSH at "+d.status.Endpoint+"; check the guest, its host and the requester's network")
	}
	d.reportBoot()
	d.reportHostOutage()
	var reason, why string
	switch {
	case d.ReadOnly:
		reason, why = v1alpha1.ReasonRepoNotWritable, "has no write access; check its spec.access, credentials and conditions"
	case apierrors.HasStatusCause(d.WriteErr, atproto.CauseRateLimited):
		reason, why = v1alpha1.ReasonRepoRateLimited, "is rate-limited; the requester retries when the limit resets"
	case apierrors.IsTooManyRequests(d.WriteErr):
		reason, why = v1alpha1.ReasonServerBusy, "waits for the API server, which is busy with other requests; the requester retries shortly"
	case d.WriteErr != nil:
		reason, why = v1alpha1.ReasonRepoUnavailable, "is unavailable; check its PDS, its conditions and the requester's log"
	default:
		d.recovered(v1alpha1.ConditionRecordsWritable, v1alpha1.ReasonRecordsWritable)
		return
	}
	action := "request"
	switch {
	case d.a.ClosedAt != nil || compute.ReleaseRequested(d.Contract):
		action = "release"
	case d.status.Receipt != nil:
		action = "send changes to the host of"
	}
	d.setCondition(v1alpha1.ConditionRecordsWritable, metav1.ConditionFalse, reason, fmt.Sprintf("cannot %s the guest while AtprotoRepo %q %s", action, d.a.Repo, why))
	if d.WriteErr != nil && d.a.Bid == nil && d.a.ClosedAt == nil {
		d.setProgress(v1alpha1.ReasonAsking, "") // the bidders may not be able to see the request
	}
}

// maintenanceReasons are the reasons for GuestBooted=False.
var maintenanceReasons = map[guest.Maintenance]string{guest.Emergency: v1alpha1.ReasonEmergencyMode, guest.Rescue: v1alpha1.ReasonRescueMode}

// reportBoot sets the GuestBooted condition. The condition is removed while the guest is
// unreachable, because the remedy that it suggests requires a login.
func (d *decider) reportBoot() {
	switch {
	case d.Reachable == nil:
	case !*d.Reachable:
		meta.RemoveStatusCondition(&d.status.Conditions, v1alpha1.ConditionGuestBooted)
	case d.Maintenance == "":
		d.recovered(v1alpha1.ConditionGuestBooted, v1alpha1.ReasonGuestBooted)
	default:
		d.setCondition(v1alpha1.ConditionGuestBooted, metav1.ConditionFalse, maintenanceReasons[d.Maintenance], "the guest is in "+string(d.Maintenance)+
			" mode; log in with `kubectl infra ssh`, check `journalctl -b` and /etc/fstab, then run `kubectl infra restart`")
	}
}

// confirmFailure handles a request to confirm that a guest is unreachable. The deployment
// controller makes this request, and waits for the confirmation before it replaces the guest. A
// confirmation requires a probe that failed after the request.
//
// The status contains the start time of the guest's outage. The requester must have observed the
// failure continuously since that time. If it has not, confirmFailure moves the start time forward
// and does not confirm.
func (d *decider) confirmFailure() {
	const kind = v1alpha1.ConditionFailureConfirmed
	if compute.ReleaseRequested(d.Contract) && meta.IsStatusConditionTrue(d.status.Conditions, kind) {
		return // The condition shows that a failover waits for the release.
	}
	if !d.guestUnreachable() {
		meta.RemoveStatusCondition(&d.status.Conditions, kind)
	}
	if d.Failure == nil || !confirmationRequested(d.status) || d.hasNewAddress() {
		return
	}
	unreachable := condition(d.status.Conditions, v1alpha1.ConditionGuestReachable)
	switch since := metav1.NewTime(later(d.Failure.Since, d.AwakeSince)).Rfc3339Copy(); {
	case since.After(unreachable.LastTransitionTime.Time):
		unreachable.LastTransitionTime = since
		meta.RemoveStatusCondition(&d.status.Conditions, kind)
	case !d.Failure.Last.Before(condition(d.status.Conditions, kind).LastTransitionTime.Time):
		d.setCondition(kind, metav1.ConditionTrue, v1alpha1.ReasonProbeFailed, "the guest still does not answer SSH")
	}
}

func confirmationRequested(s *v1alpha1.ComputeContractStatus) bool {
	return meta.IsStatusConditionPresentAndEqual(s.Conditions, v1alpha1.ConditionFailureConfirmed, metav1.ConditionUnknown)
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// recovered sets a condition to True if the condition is currently False.
func (d *decider) recovered(kind, reason string) {
	if meta.IsStatusConditionFalse(d.status.Conditions, kind) {
		d.setCondition(kind, metav1.ConditionTrue, reason, "")
	}
}

// timeoutStart returns the time from which a timeout is measured. That is the latest of:
//   - the given time
//   - the time at which the requester started or woke up
//   - the time at which the records became writable again
//
// A bidder cannot answer a record that has not been written, and a requester that is not running
// cannot see the answer.
func (d *decider) timeoutStart(t time.Time) time.Time {
	if c := condition(d.status.Conditions, v1alpha1.ConditionRecordsWritable); c != nil && c.Status == metav1.ConditionTrue {
		t = later(t, c.LastTransitionTime.Time)
	}
	return later(t, d.AwakeSince)
}

// notePublication restarts the timeouts if the rfp has waited for its turn to be written for all the time
// that bidders have to answer. After the request's own timeout, a new attempt follows instead.
func (d *decider) notePublication() {
	const kind = v1alpha1.ConditionRecordsWritable
	began := d.a.StartedAt.Time
	if d.Late && !d.Now.Before(d.timeoutStart(began).Add(bidWindow)) && d.Now.Before(d.readyDeadline(began)) {
		meta.RemoveStatusCondition(&d.status.Conditions, kind)
		d.setCondition(kind, metav1.ConditionTrue, v1alpha1.ReasonRecordsWritable, "")
	}
}

// awardDelayed reports whether the records were unwritable after the bid was chosen.
func (d *decider) awardDelayed() bool {
	c := condition(d.status.Conditions, v1alpha1.ConditionRecordsWritable)
	return c != nil && !c.LastTransitionTime.Before(d.a.AwardedAt)
}

// guestUnreachable reports whether the probes of the guest are failing. In that case, trying to log
// in would only block a worker.
func (d *decider) guestUnreachable() bool {
	return meta.IsStatusConditionFalse(d.status.Conditions, v1alpha1.ConditionGuestReachable)
}

// accessChanged enqueues an AtprotoRepo and the contracts that write their records through it.
func (c *Controller) accessChanged(o any) {
	repo := framework.LastKnown(o).(*v1alpha1.AtprotoRepo)
	c.runner.Queue.Add(Key{Workspace: framework.WorkspaceOf(repo), Repo: repo.Name})
	for _, cc := range framework.ByIndex[*v1alpha1.ComputeContract](c.api.contractInformer, cache.NamespaceIndex, framework.WorkspaceOf(repo)) {
		if a := cc.Status.Attempt; a != nil && a.Repo == repo.Name {
			c.enqueueContract(cc)
		}
	}
}
