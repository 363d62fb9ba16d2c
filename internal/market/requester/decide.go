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
	"socialweb.computer/infra-apiserver/internal/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const (
	// defaultReady is how long bids are waited for, and then the guest, where a contract
	// doesn't say.
	defaultReady = 10 * time.Minute
	// releaseWait bounds how long a bidder is waited for that has to end a guest.
	releaseWait = 10 * time.Minute
	// lookAgain is for events that were lost: nothing else is asked of a guest at rest.
	lookAgain = 24 * time.Hour
	// outageAtRest is between two looks at a guest that runs while its bidder's PDS doesn't
	// answer. Events tell sooner that it does again.
	outageAtRest = 15 * time.Minute
	// outageWait is between two looks at a PDS that doesn't answer.
	outageWait = 5 * time.Second
	// maxAttempts of a contract.
	maxAttempts = 10
	// releasedOnRequest is the public reason for a release that the user asked for.
	releasedOnRequest = "released by its requester"
)

// Next is what follows of a Observed.
type Next struct {
	// Status to be written, and looked at anew; nil: it stays.
	Status *v1alpha1.ComputeContractStatus
	// Ask the guest: to take its configuration, or how far it is.
	Ask bool
	// Again is when to look, should nothing happen before; zero: never.
	Again time.Time
}

// Decide what becomes of a contract.
func Decide(r *Rules, s *Observed) Next {
	d := decision{Rules: r, Observed: s, status: s.Contract.Status.DeepCopy()}
	d.a = d.status.Attempt
	d.status.ObservedGeneration = s.Contract.Generation
	if s.AwardRev != "" {
		d.a.Subject.Rev = s.AwardRev
	}
	d.reportHealth()
	switch {
	case d.status.Phase.Finished():
		return Next{}
	case d.WriteErr != nil:
	case d.Diverged != nil:
		d.diverge()
	case d.a == nil:
		d.first()
	case d.a.ClosedAt != nil:
		d.closed()
	case leaving(d.Contract):
		d.status.Phase = v1alpha1.ComputeReleasing
		d.close(releasedOnRequest, v1alpha1.ComputeReleased)
	case d.a.Bid == nil:
		d.choose()
	case d.status.Receipt == nil && adopted(d.Contract):
		d.awaitAdopted()
	case d.status.Receipt == nil:
		d.awaitGuest()
	case d.status.Phase == v1alpha1.ComputeRequesting:
		d.configure()
	default:
		d.held()
	}
	return d.next()
}

// decision is one call of Decide.
type decision struct {
	*Rules
	*Observed
	status *v1alpha1.ComputeContractStatus
	a      *v1alpha1.ContractAttempt // of status; nil: there is none
	ask    bool
	again  time.Time
}

// next is the result: a status only where it says more than before.
func (d *decision) next() Next {
	n := Next{Ask: d.ask && !d.guestUnreachable(), Again: d.again}
	if !sameStatus(d.status, &d.Contract.Status) {
		n.Status = d.status
	}
	return n
}

func (d *decision) wake(at time.Time) {
	if d.again.IsZero() || at.Before(d.again) {
		d.again = at
	}
}

// lookSoon is for a bidder whose PDS doesn't answer: nobody tells when it does.
func (d *decision) lookSoon() {
	if !d.ReceiptRead {
		d.wake(d.Now.Add(outageWait))
	}
}

func (d *decision) now() *metav1.Time { return new(metav1.NewTime(d.Now).Rfc3339Copy()) }

// ready is how long bids are waited for, and then the guest.
func (d *decision) ready() time.Duration {
	if s := d.Contract.Spec.VMReadyTimeoutSec; s != nil {
		return time.Duration(*s) * time.Second
	}
	return defaultReady
}

// close the attempt. With an outcome the contract ends by it.
func (d *decision) close(why string, outcome v1alpha1.ComputeContractPhase) {
	d.a.ClosedAt, d.a.ClosedBecause, d.a.Outcome = d.now(), clip(why), outcome
	d.say(v1alpha1.ReasonClosing, why)
}

// fail the attempt by its bidder, who isn't asked again.
func (d *decision) fail(why string) {
	if !slices.Contains(d.a.FailedBidders, d.status.Winner) && len(d.a.FailedBidders) < maxFailed {
		d.a.FailedBidders = append(d.a.FailedBidders, d.status.Winner)
	}
	d.close(d.status.Winner+" "+why, "")
}

// maxFailed bidders are remembered.
const maxFailed = 64

// closed begins the next attempt or ends the contract. The award says since before the look
// that the attempt is closed, so that no guest is begun any more whose claim wasn't seen.
//
// A guest whose receipt was never accepted is an empty box: the next one needn't wait for
// its end. One that was accepted may be at work, and what it does must not be done twice.
func (d *decision) closed() {
	accepted := mayHoldData(d.Contract)
	ended := d.a.Bid == nil || d.Receipt == nil && d.ReceiptRead && !accepted ||
		d.Receipt != nil && d.ours(d.Receipt) && market.IsFinal(d.Receipt.Value.State)
	if leaving(d.Contract) && d.a.Outcome == "" {
		d.a.Outcome = v1alpha1.ComputeReleased
	}
	another := !accepted && d.a.Outcome == "" && d.a.Number < maxAttempts && (len(d.asked()) > 0 || d.anybody())
	limit := d.timeoutStart(d.a.ClosedAt.Time).Add(releaseWait)
	why, outcome := d.a.ClosedBecause, d.a.Outcome
	switch {
	case another:
		d.begin(d.a.Number+1, d.a.FailedBidders)
		return
	case !ended && d.Now.Before(limit):
		d.wake(limit)
		d.lookSoon()
		return
	case !ended:
		why = fmt.Sprintf("%s; %s has not confirmed within %s that the guest has ended", why, d.status.Winner, releaseWait)
	}
	if outcome == "" {
		outcome = v1alpha1.ComputeFailed
	}
	d.end(outcome, why)
}

// end the contract. It is final.
func (d *decision) end(phase v1alpha1.ComputeContractPhase, why string) {
	d.status.Phase = phase
	for _, kind := range []string{v1alpha1.ConditionEnding, v1alpha1.ConditionGuestReachable, v1alpha1.ConditionRecordsWritable} {
		meta.RemoveStatusCondition(&d.status.Conditions, kind)
	}
	if phase == v1alpha1.ComputeReleased {
		d.say(v1alpha1.ReasonReleased, why)
	} else {
		d.say(v1alpha1.ReasonFailed, why)
	}
}

// held follows a guest that runs.
func (d *decision) held() {
	d.wake(d.Now.Add(lookAgain))
	d.told()
	if !d.ReceiptRead {
		d.wake(d.Now.Add(outageAtRest))
	}
	d.followReceipt()
}

// followReceipt closes the attempt when the receipt reports that the guest has ended.
func (d *decision) followReceipt() {
	if d.Receipt == nil {
		return // silence ends nothing, nor does a PDS that was restored
	}
	v := d.Receipt.Value
	state := v.State
	if !d.ours(d.Receipt) {
		state = "" // it is about something else, and ends nothing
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
			d.close(fmt.Sprintf("the guest has ended, and its user data with exit code %d", *code), v1alpha1.ComputeFailed)
		} else {
			d.close("the guest has ended by itself", v1alpha1.ComputeReleased)
		}
	case market.ReceiptFailed, market.ReceiptReleased:
		d.status.Phase = v1alpha1.ComputeReleasing
		d.close("the bidder has ended the guest"+reasonOf(v.Reason), v1alpha1.ComputeFailed)
	default:
		d.compare()
	}
}

// told keeps what the guest says of its user data, and asks on while that runs.
func (d *decision) told() {
	if c := condition(d.status.Conditions, v1alpha1.ConditionConfigured); c != nil && c.Status != metav1.ConditionUnknown && c.Reason != v1alpha1.ReasonSecretMissing {
		return
	}
	if d.Guest == nil {
		d.ask = true
		d.wake(d.Now.Add(askAgain(d.status.HeldAt, d.Now)))
		return
	}
	if d.Guest.ExitCode != nil {
		d.status.ExitCode = new(int32(*d.Guest.ExitCode))
	}
	set := func(status metav1.ConditionStatus, reason, message string) {
		d.set(v1alpha1.ConditionConfigured, status, reason, message)
	}
	if adopted(d.Contract) && d.Guest.Phase == guest.Unconfigured {
		set(metav1.ConditionFalse, v1alpha1.ReasonUserDataFailed, "the guest was adopted before it received its user data; stage and request the contract to get a configured guest")
		return
	}
	switch d.Guest.Phase {
	case guest.Done:
		message := ""
		if u := d.Guest.Unsupported; len(u) > 0 {
			message = "the guest doesn't know, and left out: " + printable.Quote(strings.Join(u, ", "))
		}
		set(metav1.ConditionTrue, v1alpha1.ReasonConfigured, message)
	case guest.Failed:
		set(metav1.ConditionFalse, v1alpha1.ReasonUserDataFailed, d.Guest.Message)
	default:
		set(metav1.ConditionUnknown, v1alpha1.ReasonUserDataRuns, "the user data is being applied")
		d.wake(d.Now.Add(askAgain(d.status.HeldAt, d.Now)))
	}
}

// askAgain grows with the time that the user data takes.
func askAgain(since *metav1.Time, now time.Time) time.Duration {
	if since == nil {
		return 200 * time.Millisecond
	}
	return min(max(now.Sub(since.Time)/4, 200*time.Millisecond), 15*time.Second)
}
