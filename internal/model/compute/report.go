package compute

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model/fault"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Report has the untrusted values of the agent's guest.Report, and converts from that type.
type Report struct {
	UsedBytes, FreeBytes, UsedInodes, FreeInodes uint64
	KilledAt, CrashedAt                          time.Time
}

const (
	// A disk is almost full from warnShare until it falls below clearShare, so that the condition does not flap.
	warnShare, clearShare = 0.90, 0.88
	// A disk is full below these amounts, until it has twice as much.
	minFreeBytes, minFreeInodes = 16 << 20, 64
	// repeatInterval is how much later a kill or a crash must be to replace the stored one.
	repeatInterval = time.Hour
)

// ReportConditions are the conditions that ApplyReport sets.
var ReportConditions = []string{v1alpha1.ConditionDiskPressure, v1alpha1.ConditionMemoryPressure, v1alpha1.ConditionGuestCrashed}

// HasReportCondition reports whether a contract has one of the ReportConditions.
func HasReportCondition(c *v1alpha1.ComputeContract) bool {
	return slices.ContainsFunc(ReportConditions, func(kind string) bool { return Reason(c, kind) != "" })
}

// ApplyReport updates the ReportConditions. Their messages contain no numbers, so that the same state always gives
// the same conditions. The zero Report removes them.
func ApplyReport(c *v1alpha1.ComputeContract, r Report, now time.Time) {
	conditions := &c.Status.Conditions
	if reason, message := r.diskPressure(Reason(c, v1alpha1.ConditionDiskPressure)); reason == "" {
		meta.RemoveStatusCondition(conditions, v1alpha1.ConditionDiskPressure)
	} else {
		meta.SetStatusCondition(conditions, metav1.Condition{
			Type: v1alpha1.ConditionDiskPressure, Status: metav1.ConditionTrue, Reason: reason, Message: message,
			LastTransitionTime: metav1.NewTime(now).Rfc3339Copy(),
		})
	}
	setEvent(conditions, r.KilledAt, now, metav1.Condition{
		Type: v1alpha1.ConditionMemoryPressure, Reason: v1alpha1.ReasonOutOfMemory,
		Message: "the kernel has killed a process, because the guest, its host or a service with its own limit ran out of memory",
	})
	setEvent(conditions, r.CrashedAt, now, metav1.Condition{
		Type: v1alpha1.ConditionGuestCrashed, Reason: v1alpha1.ReasonCrashed,
		Message: "the guest or its host has crashed, and the guest has started again",
	})
}

// diskPressure returns the reason and the message of DiskPressure, or empty strings. It takes the current reason.
func (r *Report) diskPressure(current string) (reason, message string) {
	limit, margin := warnShare, uint64(1)
	if current != "" {
		limit = clearShare
	}
	if current == v1alpha1.ReasonDiskFull {
		margin = 2
	}
	exceeds := func(used, free uint64) bool { return float64(used) > limit*(float64(used)+float64(free)) }
	switch bytes, inodes := exceeds(r.UsedBytes, r.FreeBytes), exceeds(r.UsedInodes, r.FreeInodes); {
	case bytes && r.FreeBytes < margin*minFreeBytes:
		return v1alpha1.ReasonDiskFull, "the guest's disk is full, so its services cannot write"
	case inodes && r.FreeInodes < margin*minFreeInodes:
		return v1alpha1.ReasonDiskFull, "the guest's disk has no free inodes, so its services cannot create files"
	case bytes:
		return v1alpha1.ReasonDiskAlmostFull, "the guest's disk is almost full"
	case inodes:
		return v1alpha1.ReasonDiskAlmostFull, "the guest's disk has almost no free inodes, because it has very many files"
	}
	return "", ""
}

// setEvent sets the condition for an event that has happened at the given time. A time in the future counts as now.
func setEvent(conditions *[]metav1.Condition, at, now time.Time, c metav1.Condition) {
	if at.After(now) {
		at = now
	}
	stored := meta.FindStatusCondition(*conditions, c.Type)
	switch {
	case now.Sub(at) >= fault.EventDuration:
		meta.RemoveStatusCondition(conditions, c.Type)
	case stored == nil || at.Sub(stored.LastTransitionTime.Time) >= repeatInterval:
		c.Status, c.LastTransitionTime = metav1.ConditionTrue, metav1.NewTime(at).Rfc3339Copy()
		*conditions = fault.With(*conditions, c.Type, &c)
	}
}
