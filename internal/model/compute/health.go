package compute

import (
	"cmp"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/model/fault"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// ChecksDigest returns the value of status.checksDigest for a result that is current. A stop or a
// restart changes the digest, so the guest must pass its checks again.
func ChecksDigest(spec *v1alpha1.ComputeContractSpec) string {
	power := spec.Power()
	return digest(spec.Checks, power.PowerState, power.RestartToken)
}

// Health returns the result of the contract's current checks, or nil if it has none. If no result has
// been written for these checks, the status is Unknown and the time of the transition is zero.
func Health(c *v1alpha1.ComputeContract) *metav1.Condition {
	if len(c.Spec.Checks) == 0 {
		return nil
	}
	result := meta.FindStatusCondition(c.Status.Conditions, v1alpha1.ConditionHealthy)
	if result != nil && c.Status.ChecksDigest == ChecksDigest(&c.Spec) {
		return result
	}
	return &metav1.Condition{
		Type: v1alpha1.ConditionHealthy, Status: metav1.ConditionUnknown, Reason: v1alpha1.ReasonChecksPending, Message: "the checks have not run yet",
	}
}

// AwaitsRestart reports whether a check could still reach the processes from before a requested restart.
func AwaitsRestart(c *v1alpha1.ComputeContract) bool {
	if c.Status.Attempt == nil {
		return false
	}
	if health := Health(c); health != nil && health.Status != metav1.ConditionUnknown {
		return false // A restart changes the digest, so the pending request is about something else.
	}
	sent := ptr.Deref(c.Status.Attempt.Power, v1alpha1.AwardPower{})
	return sent.RestartToken != c.Spec.Power().RestartToken || Reason(c, v1alpha1.ConditionPowerApplied) == v1alpha1.ReasonPowerPending
}

// transferReasons are the reasons for which BackedUp or Restored is False although nothing has failed.
var transferReasons = []string{v1alpha1.ReasonNoBackupYet, v1alpha1.ReasonRestoring, v1alpha1.ReasonStandby, v1alpha1.ReasonFenced}

// DataFailure returns the condition BackedUp or Restored if it reports a failure, and nil otherwise.
func DataFailure(conditions []metav1.Condition, kind string) *metav1.Condition {
	c := meta.FindStatusCondition(conditions, kind)
	if c == nil || c.Status != metav1.ConditionFalse || slices.Contains(transferReasons, c.Reason) {
		return nil
	}
	return c
}

// searching lists the reasons of BidderFound=False that describe the normal course of a request.
var searching = []string{v1alpha1.ReasonAsking, v1alpha1.ReasonWaitingForStorage, v1alpha1.ReasonClosing, v1alpha1.ReasonReleased}

// FindsNoBid reports whether a request, which can be nil, has failed to find a host so far.
func FindsNoBid(c *v1alpha1.ComputeContract) bool {
	found := Condition(c, v1alpha1.ConditionBidderFound, metav1.ConditionFalse)
	return found != nil && !slices.Contains(searching, found.Reason)
}

// NobodyCanBid reports whether a request names no bidder, or only one that offers no guests. Other
// causes of a missing bid can pass, such as a host that answers late.
func NobodyCanBid(c *v1alpha1.ComputeContract) bool {
	switch Reason(c, v1alpha1.ConditionBidderFound) {
	case v1alpha1.ReasonNobodyAsked:
		return true
	case v1alpha1.ReasonNoBid:
		return len(c.Spec.BidderDIDs) == 1 && c.Status.Attempt != nil && c.Status.Attempt.NoOffering
	}
	return false
}

// DataProblem returns the condition that reports a problem with a guest's data, or nil if there is none.
func DataProblem(c *v1alpha1.ComputeContract) *metav1.Condition {
	return cmp.Or(DataFailure(c.Status.Conditions, v1alpha1.ConditionBackedUp), DataFailure(c.Status.Conditions, v1alpha1.ConditionRestored))
}

// RestoreGap says what a new guest, which may be nil, lacks although its restore has succeeded. It returns "" if nothing is known.
func RestoreGap(c *v1alpha1.ComputeContract) string {
	gaps := []string{v1alpha1.ReasonPathNotDeclared, v1alpha1.ReasonPredecessorLost, fault.ReasonBackupUnreadable}
	if restored := Condition(c, v1alpha1.ConditionRestored, metav1.ConditionTrue); restored != nil && slices.Contains(gaps, restored.Reason) {
		return printable.Line(restored.Message)
	}
	return ""
}
