package requester

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const (
	// defaultReady is the default timeout for two separate waits: the wait for bids, and the wait
	// for the winner's guest.
	defaultReady = 10 * time.Minute
	// releaseWait is how long to wait for a bidder to confirm that a guest has ended.
	releaseWait = 10 * time.Minute
	// resyncInterval is how often a held contract is reconciled in case an event was lost.
	resyncInterval = 24 * time.Hour
	// heldOutageInterval is the retry interval for a contract in the phase Held while the bidder's
	// PDS is unavailable. An event usually signals the recovery before the next retry.
	heldOutageInterval = 15 * time.Minute
	// outageWait is the retry interval for other contracts while a PDS is unavailable.
	outageWait = 5 * time.Second
	// maxAttempts limits the attempts of one contract.
	maxAttempts = 10
)

// Decision is the result of Decide.
type Decision struct {
	// Status is the status to write before deciding again. It is nil if nothing has changed.
	Status *v1alpha1.ComputeContractStatus
	// SyncGuest asks the caller to deliver the guest's configuration and read its progress.
	SyncGuest bool
	// RequeueAt is the time of the next reconcile. Zero means no requeue.
	RequeueAt time.Time
}

// Decide returns the next status of a contract.
func Decide(r *Rules, s *Observed) Decision {
	d := decider{Rules: r, Observed: s, status: s.Contract.Status.DeepCopy()}
	d.a = d.status.Attempt
	d.status.ObservedGeneration = s.Contract.Generation
	if s.AwardRev != "" {
		d.a.Subject.Rev = s.AwardRev
	}
	d.reportHealth()
	switch {
	case d.status.Phase.Finished():
		return Decision{}
	case d.WriteErr != nil:
	case d.Diverged != nil:
		d.diverge()
	case d.a == nil:
		d.claim()
	case d.a.ClosedAt != nil:
		d.closed()
	case compute.ReleaseRequested(d.Contract):
		d.release()
	case d.a.Bid == nil:
		d.choose()
	case d.status.Receipt == nil && compute.MayHaveRun(d.Contract):
		d.awaitAdopted()
	case d.status.Receipt == nil:
		d.awaitGuest()
	case d.status.Phase == v1alpha1.ComputeRequesting:
		d.configure()
	default:
		d.held()
	}
	d.syncPower()
	d.confirmFailure()
	return d.next()
}

// decider holds the state of one call to Decide.
type decider struct {
	*Rules
	*Observed
	status    *v1alpha1.ComputeContractStatus
	a         *v1alpha1.ContractAttempt // status.Attempt, which may be nil
	syncGuest bool
	requeueAt time.Time
}

// next returns the Decision. The Decision includes the status only if the status has changed.
func (d *decider) next() Decision {
	n := Decision{SyncGuest: d.syncGuest && !d.guestUnreachable() && !guestStopped(d.status), RequeueAt: d.requeueAt}
	if !sameStatus(d.status, &d.Contract.Status) {
		n.Status = d.status
	}
	return n
}

func (d *decider) requeueBy(at time.Time) {
	if d.requeueAt.IsZero() || at.Before(d.requeueAt) {
		d.requeueAt = at
	}
}

// retryUnreadReceipt schedules a retry if the receipt could not be read.
func (d *decider) retryUnreadReceipt() {
	if !d.ReceiptRead {
		d.requeueBy(d.Now.Add(outageWait))
	}
}

func (d *decider) now() *metav1.Time { return new(metav1.NewTime(d.Now).Rfc3339Copy()) }

// readyTimeout returns the timeout that applies to the wait for bids, and again to the wait for the
// winner's guest.
func (d *decider) readyTimeout() time.Duration {
	if s := d.Contract.Spec.VMReadyTimeoutSec; s != nil {
		return time.Duration(*s) * time.Second
	}
	return defaultReady
}

// close closes the attempt. The reason is for programs, and the explanation is published. If the
// outcome is not empty, the contract ends in that phase.
func (d *decider) close(reason, why string, outcome v1alpha1.ComputeContractPhase) {
	d.a.ClosedAt, d.a.ClosedReason, d.a.ClosedBecause, d.a.Outcome = d.now(), reason, printable.Message(why), outcome
	d.setProgress(v1alpha1.ReasonClosing, why)
	d.status.KeptUntil = compute.PromisedKeptUntil(d.Contract, d.a.ClosedAt.Time)
	d.recordKeptDisk()
}

// fail closes the attempt and excludes its bidder from later attempts.
func (d *decider) fail(why string) {
	if !slices.Contains(d.a.FailedBidders, d.status.Winner) && len(d.a.FailedBidders) < maxFailed {
		d.a.FailedBidders = append(d.a.FailedBidders, d.status.Winner)
	}
	d.close(v1alpha1.ReasonFailed, d.status.Winner+" "+why, "")
}

// maxFailed limits the lists of bidders in an attempt.
const maxFailed = 64

// closed handles an attempt that has been closed. It starts the next attempt or ends
// the contract.
//
// At this point, the requester has written the release and then read the receipt. A bidder first
// writes its claim and then checks the award for a release. So if the receipt showed no claim, the
// bidder is certain to see the release, and will not start a guest.
//
// If the requester never accepted the receipt, the guest has no data. The next attempt then starts
// without waiting for that guest to end. If the requester did accept the receipt, there is no
// further attempt. The guest may have run the user data, which must not run twice.
func (d *decider) closed() {
	accepted := compute.MayHaveRun(d.Contract)
	unclaimed := d.Receipt == nil && d.ReceiptRead && !accepted
	ended := d.a.Bid == nil || unclaimed || d.hostConfirmedEnd()
	d.recordKeptDisk()
	if compute.ReleaseRequested(d.Contract) && d.a.Outcome == "" {
		d.a.Outcome = v1alpha1.ComputeReleased
	}
	another := !accepted && !compute.Undeleting(d.Contract) && d.a.Outcome == "" && d.a.Number < maxAttempts && (len(d.namedBidders()) > 0 || d.admitsAnyBidder() || d.VouchesPending)
	limit := d.timeoutStart(d.a.ClosedAt.Time).Add(releaseWait)
	why, outcome := d.a.ClosedBecause, d.a.Outcome
	switch {
	case another:
		d.begin(d.a.Number+1, d.a.FailedBidders)
		return
	case !ended && d.Now.Before(limit):
		d.requeueBy(limit)
		d.retryUnreadReceipt()
		return
	case !ended:
		d.a.EndUnconfirmed = true
		why = fmt.Sprintf("%s; %s has not confirmed within %s that the guest has ended", why, d.status.Winner, releaseWait)
	}
	if compute.Undeleting(d.Contract) && !compute.ReleaseRequested(d.Contract) {
		outcome, why = v1alpha1.ComputeReleased, "the disk was not undeleted: "+why
	}
	if outcome == "" {
		outcome = v1alpha1.ComputeFailed
	}
	d.end(outcome, why)
}

// end moves the contract to a terminal phase.
func (d *decider) end(phase v1alpha1.ComputeContractPhase, why string) {
	d.status.Phase, d.status.EndsAt = phase, nil
	for _, kind := range []string{
		v1alpha1.ConditionEnding, v1alpha1.ConditionGuestReachable, v1alpha1.ConditionGuestBooted, v1alpha1.ConditionRecordsWritable,
		v1alpha1.ConditionPeersCurrent, v1alpha1.ConditionHostReachable,
	} {
		meta.RemoveStatusCondition(&d.status.Conditions, kind)
	}
	if phase == v1alpha1.ComputeReleased {
		d.setProgress(v1alpha1.ReasonReleased, why)
	} else {
		d.setProgress(v1alpha1.ReasonFailed, why)
	}
}

// held monitors the running guest of a Held contract.
func (d *decider) held() {
	d.requeueBy(d.Now.Add(resyncInterval))
	d.recordGuestStatus()
	if !d.ReceiptRead {
		d.requeueBy(d.Now.Add(heldOutageInterval))
	}
	d.followReceipt()
}

// followReceipt closes the attempt when the receipt reports that the guest has ended.
func (d *decider) followReceipt() {
	if d.Receipt == nil {
		return // the bidder's PDS may be unavailable or restored from a backup
	}
	v := d.Receipt.Value
	state := v.State
	if !d.ours(d.Receipt) {
		state = "" // a receipt for another award does not end the contract
	}
	switch state {
	case market.ReceiptEnded:
		if d.status.Phase == v1alpha1.ComputeRequesting {
			d.status.HeldAt = d.now() // the guest ran, although Held was never written
		}
		if v.ExitCode != nil && d.status.ExitCode == nil {
			d.status.ExitCode = new(int32(*v.ExitCode))
		}
		d.status.Phase = v1alpha1.ComputeReleasing
		if code := d.status.ExitCode; code != nil && *code != 0 {
			d.close(v1alpha1.ReasonPoweredOff, fmt.Sprintf("the guest stopped, and its user data failed with exit code %d", *code), v1alpha1.ComputeFailed)
		} else {
			d.close(v1alpha1.ReasonPoweredOff, "the guest powered itself off", v1alpha1.ComputeReleased)
		}
	case market.ReceiptFailed, market.ReceiptReleased:
		d.status.Phase = v1alpha1.ComputeReleasing
		d.close(v1alpha1.ReasonHostEnded, "the bidder has ended the guest"+reasonOf(v.Reason), v1alpha1.ComputeFailed)
	default:
		d.compare()
	}
}

// recordGuestStatus stores the progress of the user data in the status, and keeps polling until the
// user data has finished.
func (d *decider) recordGuestStatus() {
	if userDataFinished(d.status) {
		return
	}
	began := d.status.HeldAt
	if d.Guest == nil && guestStopped(d.status) {
		return // polling resumes when the receipt changes
	}
	if d.Guest == nil {
		d.syncGuest = true
		d.requeueBy(d.Now.Add(pollInterval(began, d.Now)))
		return
	}
	if d.Guest.ExitCode != nil {
		d.status.ExitCode = new(int32(*d.Guest.ExitCode))
	}
	set := func(status metav1.ConditionStatus, reason, message string) {
		d.setCondition(v1alpha1.ConditionConfigured, status, reason, message)
	}
	if compute.Adopted(d.Contract) && d.Guest.Phase == guest.Unconfigured {
		set(metav1.ConditionFalse, v1alpha1.ReasonUserDataFailed, "the guest was adopted before it received its user data; stage and request the contract to get a configured guest")
		return
	}
	ignored := ""
	if u := d.Guest.Unsupported; len(u) > 0 {
		ignored = "the guest ignored unsupported user data: " + printable.Quote(strings.Join(u, ", "))
	}
	d.status.UserDataKeepsRunning = false
	switch d.Guest.Phase {
	case guest.Done:
		set(metav1.ConditionTrue, v1alpha1.ReasonConfigured, ignored)
	case guest.Failed:
		set(metav1.ConditionFalse, v1alpha1.ReasonUserDataFailed, strings.TrimSuffix(d.Guest.Message+"; "+ignored, "; "))
	default:
		message := "the user data is being applied"
		if began != nil && d.Now.Sub(began.Time) >= model.UserDataTimeout {
			d.status.UserDataKeepsRunning, message = true, "the user data is still running after 10 minutes"
		}
		set(metav1.ConditionUnknown, v1alpha1.ReasonUserDataRuns, message)
		d.requeueBy(d.Now.Add(pollInterval(began, d.Now)))
	}
}

// pollInterval returns the delay until the next poll. The delay grows with the time that has
// elapsed since the given start time.
func pollInterval(since *metav1.Time, now time.Time) time.Duration {
	if since == nil {
		return 200 * time.Millisecond
	}
	return min(max(now.Sub(since.Time)/4, 200*time.Millisecond), 15*time.Second)
}
