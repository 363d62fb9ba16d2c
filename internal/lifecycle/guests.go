package lifecycle

import (
	"cmp"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/fault"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Each ComputeContract reports information about its guest. This file copies that information into
// the private part of the deployment's status. None of it is published in the record.

const (
	// maxEndpoints, maxAddress and maxAward are the limits that the API sets for status.guests. A
	// ComputeContract on another server may exceed them.
	maxEndpoints, maxAddress, maxAward = 33, 253, 512
	// maxGuestsBytes limits the size of status.guests. endpointOverhead is the number of bytes of
	// JSON syntax for each endpoint.
	maxGuestsBytes, endpointOverhead = 200_000, 40

	messageUnclaimed  = "no requester has claimed the contract yet"
	messageUnreleased = "no requester has started to release the guest yet"
)

// guestsOf returns status.guests, without anything that the API would reject.
func guestsOf(results []result) []v1alpha1.ContractGuest {
	var guests []v1alpha1.ContractGuest
	size := 0
	for _, r := range results {
		if r.current == nil || !validName(r.name) {
			continue
		}
		g := v1alpha1.ContractGuest{Contract: r.name, StopReason: r.stopReason(), KeepSeconds: r.current.Status.KeepSeconds}
		if a := r.current.Status.Attempt; a != nil && len(recovery.KeyOf(a)) <= maxAward {
			g.Award = recovery.KeyOf(a)
		}
		for _, e := range r.current.Status.Endpoints {
			if !validName(e.Name) || e.Address == "" || len(e.Address) > maxAddress || e.Port < 1 || e.Port > 65535 {
				continue
			}
			if size += len(e.Name) + len(e.Address) + endpointOverhead; size <= maxGuestsBytes && len(g.Endpoints) < maxEndpoints {
				g.Endpoints = append(g.Endpoints, e)
			}
		}
		if len(g.Endpoints) > 0 {
			guests = append(guests, g)
		}
	}
	return guests
}

// mirrorGuestConditions copies the conditions that the fault table marks from the ComputeContracts to their deployment.
func mirrorGuestConditions(out *[]metav1.Condition, set func(kind string, is bool, reason, message string), results []result) {
	for i := range fault.Rules {
		r := &fault.Rules[i]
		if r.Copied == nil {
			continue
		}
		if reason, message := describeCopy(r, results); reason != "" {
			set(r.Condition, r.Status == metav1.ConditionTrue, reason, message)
		} else {
			meta.RemoveStatusCondition(out, r.Condition)
		}
	}
}

// describeCopy returns the reason and message for the deployment's copy of the condition. Both are
// empty if no contract has the condition.
func describeCopy(m *fault.Rule, results []result) (reason, message string) {
	affected := func(r result) bool { return r.condition(m.Condition, m.Status) != nil }
	first := slices.IndexFunc(results, affected)
	if first < 0 {
		return "", ""
	}
	if reason = results[first].condition(m.Condition, m.Status).Reason; !slices.Contains(m.Copied, reason) {
		reason = m.Copied[0]
	}
	return reason, joinNames(explained(results, affected, func(r result) string { return r.condition(m.Condition, m.Status).Message }))
}

// condition returns the given condition of the contract's ComputeContract. It returns nil unless
// the condition has the given status. For RecordsWritable, it also checks the replacement
// ComputeContract, which has its own records.
func (r result) condition(kind string, status metav1.ConditionStatus) *metav1.Condition {
	found := compute.Condition(r.current, kind, status)
	if found == nil && kind == v1alpha1.ConditionRecordsWritable {
		return compute.Condition(r.replacement, kind, status)
	}
	return found
}

// waitsFor explains why the requester is not making progress on the contract, for example because
// it has found no bidder. It returns "" if the contract is not blocked.
func (r result) waitsFor() string {
	if r.current == nil {
		return ""
	}
	if c := r.condition(v1alpha1.ConditionRecordsWritable, metav1.ConditionFalse); c != nil {
		return c.Message
	}
	if c := r.condition(v1alpha1.ConditionRestored, metav1.ConditionFalse); c != nil && compute.AwaitsRestore(r.current) && !compute.Departing(r.current) {
		if r.current.Status.Receipt != nil || c.Reason != v1alpha1.ReasonRestoring {
			return c.Message
		}
	}
	switch phase := r.current.Status.Phase; {
	case phase == "" || phase == v1alpha1.ComputePending:
		if c := r.condition(v1alpha1.ConditionBidderFound, metav1.ConditionFalse); c != nil {
			return c.Message
		}
		return cmp.Or(r.current.Status.Message, messageUnclaimed)
	case phase == v1alpha1.ComputeReleasing:
		return ""
	case compute.AwaitsFinalBackup(r.current) && compute.StartsForBackup(r.current):
		return "waiting for the guest's final backup (`--skip-backup` gives it up); " + compute.MessageBackupStart
	case compute.AwaitsFinalBackup(r.current):
		return "waiting for the guest's final backup (`--skip-backup` gives it up)" + dataProblem(r.current, v1alpha1.ConditionBackedUp)
	case r.current.Spec.Release:
		return messageUnreleased
	}
	if c := r.condition(v1alpha1.ConditionConfigured, metav1.ConditionUnknown); c != nil && c.Reason == v1alpha1.ReasonDeliveryUnconfirmed {
		return c.Message
	}
	return ""
}

// waitingContracts lists the blocked contracts with their reasons.
func waitingContracts(results []result) string {
	return joinNames(explained(results, func(r result) bool { return r.waitsFor() != "" }, result.waitsFor))
}
