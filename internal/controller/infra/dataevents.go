package infra

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/lifecycle"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// dataEvent is an Event about backups, a restore or a move. The contract is empty if the note names
// the contracts.
type dataEvent struct{ contract, kind, reason, note string }

// routineReasons are reasons of a False condition that describe progress and not a problem.
var routineReasons = []string{v1alpha1.ReasonRestoring, v1alpha1.ReasonStandby, v1alpha1.ReasonFenced, v1alpha1.ReasonNoBackupYet}

// dataEvents returns an Event for each new reason of BackedUp, Restored and Moving, and for each
// failed final backup. A routine backup causes no Event.
func dataEvents(was, is *lifecycle.Deployment) []dataEvent {
	var out []dataEvent
	for _, e := range is.Status.Data {
		if e.FinalBackupFailure != "" && !slices.ContainsFunc(was.Status.Data, func(old v1alpha1.ContractDataStatus) bool {
			return old.Contract == e.Contract && old.FinalBackupFailure == e.FinalBackupFailure
		}) {
			out = append(out, dataEvent{e.Contract, corev1.EventTypeWarning, v1alpha1.ReasonFinalBackupFailed, "contract " + e.Contract + ": " + e.FinalBackupFailure})
		}
	}
	for _, kind := range []string{v1alpha1.ConditionBackedUp, v1alpha1.ConditionRestored, v1alpha1.ConditionMoving} {
		before, now := meta.FindStatusCondition(was.Status.Conditions, kind), meta.FindStatusCondition(is.Status.Conditions, kind)
		if now == nil || now.Reason == v1alpha1.ReasonFinalBackupFailed && len(out) > 0 || before != nil && before.Reason == now.Reason {
			continue
		}
		e := dataEvent{kind: corev1.EventTypeNormal, reason: now.Reason, note: kind + " is " + string(now.Status) + ": " + now.Message}
		if now.Status == metav1.ConditionFalse && !slices.Contains(routineReasons, now.Reason) ||
			now.Reason == v1alpha1.ReasonPredecessorLost || now.Reason == v1alpha1.ReasonPathNotDeclared {
			e.kind = corev1.EventTypeWarning
		}
		out = append(out, e)
	}
	return out
}
