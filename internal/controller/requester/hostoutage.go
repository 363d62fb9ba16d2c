package requester

import (
	"context"
	"errors"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// outageInterval is how often a contract looks for the start or the end of an outage that no event announces.
const outageInterval = 30 * time.Second

var hostOutages = map[string]string{
	v1alpha1.ReasonDirectoryUnavailable: "the directory that serves DID documents does not answer, so new guests wait, and a move of the host's account would go unnoticed",
	v1alpha1.ReasonPeerPDSUnavailable:   "the host's PDS does not answer, so the guest's start, end and power changes cannot be confirmed",
	v1alpha1.ReasonPeerInactive:         "the host's account is inactive or gone, so the guest's start, end and power changes cannot be confirmed",
	v1alpha1.ReasonPeerUnusable:         "the host's records cannot be verified, or its PDS has a forbidden address, so the guest's end and power changes cannot be confirmed",
}

// observeDirectory sets s.HostOutage during an outage of the directory. That cause hides the others,
// because a host whose PDS fails may only have moved.
//
// A request waits during such an outage. If its timeout kept running, every request would fail, and would exclude a
// host that is not at fault.
func (r *contractReconciler) observeDirectory(ctx context.Context, c *v1alpha1.ComputeContract, s *Observed) {
	if r.Directory == nil {
		return
	}
	a := c.Status.Attempt
	var down bool
	switch {
	case compute.MayHaveRun(c) || a.ClosedAt != nil:
		down = a.Bid != nil && r.Directory.DirectoryDown(c.Status.Winner)
	case s.Now.Sub(a.StartedAt.Time) >= outageInterval:
		// Every host resolves our account before it creates a guest. A host can make the
		// lookup of its own document fail to prolong the wait, but not the lookup of ours.
		down = r.Directory.DirectoryFails(ctx, a.DID)
	}
	if down {
		s.HostOutage = v1alpha1.ReasonDirectoryUnavailable
	}
}

// outageOfHost returns the reason why a read of a host's account has failed with err, or "". A host
// serves its own did:web, so that failure is no outage of the directory, which would affect all hosts.
func outageOfHost(did string, err error) string {
	reason := market.OutageReason(err)
	if reason == v1alpha1.ReasonDirectoryUnavailable && !strings.HasPrefix(did, "did:plc:") {
		return v1alpha1.ReasonPeerPDSUnavailable
	}
	return reason
}

// outageOfWinner returns the reason why a read of the winner's account has failed with err, or "". Before
// the guest has run, an unusable answer is left to the timeout, which then tries another host.
func outageOfWinner(c *v1alpha1.ComputeContract, err error) string {
	reason := outageOfHost(c.Status.Winner, err)
	if reason == "" && compute.MayHaveRun(c) {
		return v1alpha1.ReasonPeerUnusable
	}
	return reason
}

// outageOfBidders returns the reason of the first outage among the failed reads of some bidders, or "". An
// account that does not exist is an answer, and probably a mistake in the list of bidders.
func outageOfBidders(dids []string, failures map[string]error) string {
	for _, did := range dids {
		err := failures[did]
		unknown := errors.Is(err, atproto.ErrRepoNotFound) || errors.Is(err, atproto.ErrNoWebDocument)
		if reason := outageOfHost(did, err); reason != "" && !unknown {
			return reason
		}
	}
	return ""
}

// reportHostOutage sets the condition HostReachable, which is absent until its first fault.
func (d *decider) reportHostOutage() {
	const kind = v1alpha1.ConditionHostReachable
	if d.WriteErr != nil || startsRelease(d.Contract) {
		return // The host has not been read.
	}
	if was := condition(d.status.Conditions, kind); was != nil && was.Status == metav1.ConditionFalse && was.Reason != d.HostOutage {
		d.deductOutage(was)
		if d.ReceiptRead || d.InvalidReceipt {
			d.recovered(kind, v1alpha1.ReasonHostReachable)
		} else { // The outage has ended, but the host has given no usable answer.
			meta.RemoveStatusCondition(&d.status.Conditions, kind)
		}
	}
	if d.HostOutage == "" {
		return
	}
	d.setCondition(kind, metav1.ConditionFalse, d.HostOutage, hostOutages[d.HostOutage])
	since := condition(d.status.Conditions, kind).LastTransitionTime.Time
	d.requeueBy(d.Now.Add(min(max(outageInterval, d.Now.Sub(since)/10), heldOutageInterval)))
}

// deductOutage gives the winner back the time that an outage which has just ended has taken from its timeout.
func (d *decider) deductOutage(ended *metav1.Condition) {
	awaited := d.a.Bid != nil && d.a.ClosedAt == nil && !compute.MayHaveRun(d.Contract)
	if !awaited || d.otherHostCouldServe(ended.Reason) {
		return
	}
	lost := d.now().Sub(later(ended.LastTransitionTime.Time, d.a.AwardedAt.Time))
	d.a.AwardedAt = new(metav1.NewTime(d.a.AwardedAt.Add(max(lost, 0))))
}

// readyDeadline returns when a wait for a bid or a guest that began at the given time ends. The
// timeout does not run during an outage, unless another host could take the winner's place.
func (d *decider) readyDeadline(began time.Time) time.Time {
	start := d.timeoutStart(began)
	switch c := condition(d.status.Conditions, v1alpha1.ConditionHostReachable); {
	case c == nil:
	case c.Status == metav1.ConditionFalse && !d.otherHostCouldServe(c.Reason):
		start = d.Now
	case d.a.Bid == nil: // The start of the attempt is part of the rfp, so it cannot be moved like that of the award.
		start = later(start, c.LastTransitionTime.Time)
	}
	return start.Add(d.readyTimeout())
}

// otherHostCouldServe reports whether a new attempt could avoid the outage that has the given reason.
func (d *decider) otherHostCouldServe(reason string) bool {
	if d.a.Bid == nil || reason == v1alpha1.ReasonDirectoryUnavailable {
		return false
	}
	return d.admitsAnyBidder() || len(d.namedBidders()) > 1
}
