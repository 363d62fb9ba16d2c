package client

import (
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/fault"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// healthyStatus maps each condition type for which the fault table has no problem to its healthy status.
var healthyStatus = map[string]metav1.ConditionStatus{
	v1alpha1.ConditionReady:               metav1.ConditionTrue,
	v1alpha1.ConditionRecordValid:         metav1.ConditionTrue,
	v1alpha1.ConditionContractsCurrent:    metav1.ConditionTrue,
	v1alpha1.ConditionExecuting:           metav1.ConditionTrue,
	v1alpha1.ConditionContractsAdmitted:   metav1.ConditionTrue,
	v1alpha1.ConditionWorkspaceBound:      metav1.ConditionTrue,
	v1alpha1.ConditionSecretsAgreed:       metav1.ConditionTrue,
	v1alpha1.ConditionBidderFound:         metav1.ConditionTrue,
	v1alpha1.ConditionContractsSupported:  metav1.ConditionTrue,
	v1alpha1.ConditionMoving:              metav1.ConditionTrue,
	v1alpha1.ConditionRecordEnded:         metav1.ConditionFalse,
	v1alpha1.ConditionOnHold:              metav1.ConditionFalse,
	v1alpha1.ConditionEnding:              metav1.ConditionFalse,
	v1alpha1.ConditionSyncConflict:        metav1.ConditionFalse,
	v1alpha1.ConditionStatusContested:     metav1.ConditionFalse,
	v1alpha1.ConditionExpiredAtFirstSight: metav1.ConditionFalse,
	v1alpha1.ConditionTruncated:           metav1.ConditionFalse,
}

// expectedReasons are the reasons of Ready that need no attention, or that ContractsCurrent reports as well.
var expectedReasons = []string{v1alpha1.ReasonJobRunning, v1alpha1.ReasonReplacing, v1alpha1.ConditionMoving, v1alpha1.ReasonReplacementFailed, fault.ReasonChanged}

// Problems returns the conditions that require attention. It ignores unknown condition types.
func Problems(conditions []metav1.Condition) []metav1.Condition {
	var found []metav1.Condition
	for _, c := range conditions {
		var failing bool
		switch healthy, listed := healthyStatus[c.Type]; {
		case c.Type == v1alpha1.ConditionBidderFound && meta.IsStatusConditionFalse(conditions, v1alpha1.ConditionRecordsWritable):
			// The contract is waiting for the requester's own repository, not for a bidder.
		case c.Type == v1alpha1.ConditionReady && slices.Contains(expectedReasons, c.Reason):
		case c.Type == v1alpha1.ConditionBackedUp || c.Type == v1alpha1.ConditionRestored:
			failing = compute.DataFailure(conditions, c.Type) != nil
		case listed:
			failing = c.Status != healthy
		default:
			failing = fault.CanBeProblem(c)
		}
		if failing {
			found = append(found, c)
		}
	}
	return found
}
