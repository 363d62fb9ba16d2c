// Package compute contains the predicates of a ComputeContract. The controllers, the server and the
// clients share them, so that each name has one meaning.
//
// A guest passes these points in order:
//
//	Placed      a host has the guest, or its kept disk
//	MayHaveRun  the requester may have sent the user data, so no other guest may take its place
//	OwnsData    the guest has data of its own, so nothing is restored into it
//	Departing   the guest is certain to end
//	Ended       the release is decided, or the guest is gone
package compute

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Adopted reports whether another ComputeContract created the guest's disk. This includes undeleted guests.
func Adopted(c *v1alpha1.ComputeContract) bool { return c.Status.AuthorityID != "" }

// Undeleting reports whether the contract requests a kept disk and has not accepted a guest yet. It
// then behaves like a new request, although it is Adopted.
func Undeleting(c *v1alpha1.ComputeContract) bool {
	a := c.Status.Attempt
	if c.Status.Receipt != nil || a == nil {
		return false
	}
	return a.Undelete != nil && len(a.Undelete.SSHHostKeys) > 0
}

// Held reports whether the guest has received its configuration and is not being released.
func Held(c *v1alpha1.ComputeContract) bool { return c.Status.Phase == v1alpha1.ComputeHeld }

// Placed reports whether the choice of the host is final.
func Placed(c *v1alpha1.ComputeContract) bool {
	return Held(c) || c.Status.Receipt != nil || Adopted(c)
}

// MayHaveRun reports whether the guest may have run its user data. It stays true after the guest ends.
func MayHaveRun(c *v1alpha1.ComputeContract) bool {
	return c.Status.Receipt != nil || Adopted(c) && !Undeleting(c)
}

// AttemptOpen reports whether the requester is looking for a guest or renting one.
func AttemptOpen(c *v1alpha1.ComputeContract) bool {
	return c.Status.Attempt != nil && c.Status.Attempt.ClosedAt == nil && !c.Status.Phase.Finished()
}

// HasGuest reports whether the requester has accepted a guest that has not ended.
func HasGuest(c *v1alpha1.ComputeContract) bool { return c.Status.Receipt != nil && AttemptOpen(c) }

// ReleaseRequested reports whether a user or the deployment controller has asked to end the guest.
func ReleaseRequested(c *v1alpha1.ComputeContract) bool {
	return c.Spec.Release || c.DeletionTimestamp != nil
}

// Departing reports whether the guest has ended or is certain to end.
func Departing(c *v1alpha1.ComputeContract) bool {
	return ReleaseRequested(c) || c.Status.Phase == v1alpha1.ComputeReleasing || c.Status.Phase.Finished()
}

// Ended reports whether the contract has finished, or the requester has decided to publish its guest's release.
func Ended(c *v1alpha1.ComputeContract) bool {
	closed := c.Status.Attempt != nil && c.Status.Attempt.ClosedAt != nil
	return c.Status.Phase.Finished() || c.Status.Receipt != nil && closed
}

// Condition returns a condition if it has the given status, and nil otherwise. The contract may be nil.
func Condition(c *v1alpha1.ComputeContract, kind string, status metav1.ConditionStatus) *metav1.Condition {
	if c == nil || !meta.IsStatusConditionPresentAndEqual(c.Status.Conditions, kind, status) {
		return nil
	}
	return meta.FindStatusCondition(c.Status.Conditions, kind)
}

// Reason returns the reason of a condition, or "" if the condition is absent.
func Reason(c *v1alpha1.ComputeContract, kind string) string {
	if found := meta.FindStatusCondition(c.Status.Conditions, kind); found != nil {
		return found.Reason
	}
	return ""
}

// Message returns the message of a condition, or "" if the condition is absent.
func Message(c *v1alpha1.ComputeContract, kind string) string {
	return ptr.Deref(meta.FindStatusCondition(c.Status.Conditions, kind), metav1.Condition{}).Message
}

// Notice returns the condition in which the host announces the end of the guest, or nil.
func Notice(c *v1alpha1.ComputeContract) *metav1.Condition {
	return Condition(c, v1alpha1.ConditionEnding, metav1.ConditionTrue)
}

// Stopped reports whether the host reports that the guest is not running.
func Stopped(c *v1alpha1.ComputeContract) bool {
	return Condition(c, v1alpha1.ConditionGuestStopped, metav1.ConditionTrue) != nil
}

// PoweredOff reports whether the guest is Stopped because it has powered itself off.
func PoweredOff(c *v1alpha1.ComputeContract) bool {
	return Stopped(c) && Reason(c, v1alpha1.ConditionGuestStopped) == v1alpha1.ReasonPoweredOff
}

// Suspended reports whether the guest is Stopped by its host's decision.
func Suspended(c *v1alpha1.ComputeContract) bool {
	return Stopped(c) && Reason(c, v1alpha1.ConditionGuestStopped) == v1alpha1.ReasonSuspended
}

// StoppedOrStopping reports whether the guest is Stopped or has been asked to stop.
func StoppedOrStopping(c *v1alpha1.ComputeContract) bool {
	return Stopped(c) || c.Spec.PowerState == v1alpha1.PowerStopped
}

// Unreachable reports whether the guest fails the requester's probes.
func Unreachable(c *v1alpha1.ComputeContract) bool {
	return Condition(c, v1alpha1.ConditionGuestReachable, metav1.ConditionFalse) != nil
}

// BootFailed reports whether the guest is in emergency or rescue mode.
func BootFailed(c *v1alpha1.ComputeContract) bool {
	return Condition(c, v1alpha1.ConditionGuestBooted, metav1.ConditionFalse) != nil
}

// Configured reports whether the guest has applied its user data.
func Configured(c *v1alpha1.ComputeContract) bool {
	return Condition(c, v1alpha1.ConditionConfigured, metav1.ConditionTrue) != nil
}

// Price returns the price of the accepted bid, or "" if it is unknown. The contract may be nil.
func Price(c *v1alpha1.ComputeContract) string {
	if c == nil || c.Status.Attempt == nil {
		return ""
	}
	for _, bid := range c.Status.Attempt.Bids {
		if bid.Bidder == c.Status.Winner && bid.Lost == "" {
			return bid.Price
		}
	}
	return ""
}

// PromisedKeptUntil returns how long the host has promised to keep the disk if the guest ends at the
// given time. It returns nil if the host keeps no disk.
func PromisedKeptUntil(c *v1alpha1.ComputeContract, end time.Time) *metav1.Time {
	seconds := ptr.Deref(c.Status.KeepSeconds, 0)
	if seconds <= 0 {
		return nil
	}
	return new(metav1.NewTime(end.Add(time.Duration(seconds) * time.Second)))
}

// Permits reports whether a spec accepts the bids of a host.
func Permits(spec *v1alpha1.ComputeContractSpec, host string) bool {
	return !slices.Contains(spec.DenyBidderDIDs, host) && (len(spec.BidderDIDs) == 0 || slices.Contains(spec.BidderDIDs, host))
}
