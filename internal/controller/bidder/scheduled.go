package bidder

import (
	"cmp"
	"slices"
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// This file handles the ends that a host schedules: the drain of an offer, and the eviction of one
// guest. The bidder announces such an end in the receipt before it deletes the guest.

// announceGrace is how long after its time a scheduled end can still be announced and carried out.
const announceGrace = 15 * time.Minute

// scheduledEnd is a drain or an eviction.
type scheduledEnd struct {
	at time.Time
	// reason is the public explanation for the requester.
	reason string
	// problem is the reason that the offer reports if the end is missed.
	problem string
}

// scheduledEnds returns the ends that are scheduled for a guest, earliest first. The deployment may
// be nil.
func scheduledEnds(o *v1alpha1.ComputeOffer, d *v1alpha1.ManagedDeployment) (ends []scheduledEnd) {
	if d != nil && d.Spec.Eviction != nil {
		e := d.Spec.Eviction
		ends = append(ends, scheduledEnd{e.At.Time, cmp.Or(e.Reason, "the host is evicting the guest"), reasonEvictionMissed})
	}
	if drain := o.Spec.Drain; drain != nil {
		ends = append(ends, scheduledEnd{drain.At.Time, cmp.Or(drain.Reason, "the provider is draining the offer"), reasonDrainMissed})
	}
	slices.SortStableFunc(ends, func(a, b scheduledEnd) int { return a.at.Compare(b.at) })
	return ends
}

// endsAt returns the time in the format of a receipt.
func (e scheduledEnd) endsAt() string { return e.at.UTC().Format(time.RFC3339) }

// announcedIn reports whether a receipt announces the time of this end.
func (e scheduledEnd) announcedIn(r *socialweb.MarketReceipt) bool {
	return r.EndsAt != nil && *r.EndsAt == e.endsAt()
}

// nextEnd returns the earliest scheduled end that applies to the guest, or nil. The second result
// is the problem to report if an earlier end was missed.
//
// An end is missed if it is overdue and the receipt does not announce it. For example, the host
// schedules a drain, makes a backup, and cancels the drain. Restoring that backup later brings back
// the canceled drain. A missed end never deletes a guest.
func (s *Observed) nextEnd() (next *scheduledEnd, problem string) {
	if s.Deployment == nil || s.Receipt == nil || market.IsFinal(s.Receipt.Value.State) {
		return nil, ""
	}
	for _, e := range scheduledEnds(s.Offer, s.Deployment) {
		switch {
		case s.Now.Before(e.at):
			return &e, problem
		case s.Now.Sub(e.at) < announceGrace || e.announcedIn(s.Receipt.Value):
			return &e, "" // The guest ends now, so a missed end needs no remedy.
		}
		problem = cmp.Or(problem, e.problem)
	}
	return nil, problem
}

// announceEnd adds the next scheduled end to a receipt. The receipt has room for only one notice,
// so an earlier notice stays until the scheduled end is due.
func (s *Observed) announceEnd(r *socialweb.MarketReceipt) {
	next, _ := s.nextEnd()
	if next == nil {
		return
	}
	if r.EndsAt != nil && s.Now.Before(next.at) {
		if other, err := time.Parse(time.RFC3339, *r.EndsAt); err == nil && other.Before(next.at) {
			return
		}
	}
	r.EndsAt, r.Reason, r.Absence = new(next.endsAt()), &next.reason, nil
}
