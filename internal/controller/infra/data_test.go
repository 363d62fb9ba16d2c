package infra

import (
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/lifecycle"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestDataPatchHasPreconditionsAndOnlyChanges(t *testing.T) {
	seen := &v1alpha1.ComputeContract{}
	seen.UID, seen.ResourceVersion, seen.Annotations = "u", "7", map[string]string{"a": "1"}
	seen.Spec = v1alpha1.ComputeContractSpec{VMName: "vm", DataRole: v1alpha1.DataActive, Backup: &v1alpha1.BackupLocation{Repository: "a/b", Paused: true}}
	edited := seen.DeepCopy()
	edited.Annotations, edited.Spec.DataRole, edited.Spec.Backup.Paused = nil, v1alpha1.DataFenced, false
	got, err := dataPatch(seen, edited)
	const want = `{"metadata":{"annotations":{"a":null},"resourceVersion":"7","uid":"u"},"spec":{"backup":{"paused":null},"dataRole":"Fenced"}}`
	if err != nil || string(got) != want {
		t.Errorf("patch = %s, %v; want %s", got, err, want)
	}
}

func TestDataEventsReportEachChangeOnce(t *testing.T) {
	was, is := &lifecycle.Deployment{}, &lifecycle.Deployment{}
	is.Status.Data = []v1alpha1.ContractDataStatus{{Contract: "db", FinalBackupFailure: "lost"}}
	is.Status.Conditions = []metav1.Condition{
		{Type: v1alpha1.ConditionBackedUp, Status: metav1.ConditionFalse, Reason: v1alpha1.ReasonFinalBackupFailed},
		{Type: v1alpha1.ConditionRestored, Status: metav1.ConditionFalse, Reason: v1alpha1.ReasonNoSpace},
		{Type: v1alpha1.ConditionMoving, Status: metav1.ConditionTrue, Reason: v1alpha1.ReasonCopyingData},
	}
	var events []string
	for _, e := range append(dataEvents(was, is), dataEvents(is, is)...) {
		events = append(events, e.kind+" "+e.reason)
	}
	if got, want := strings.Join(events, ";"), "Warning FinalBackupFailed;Warning NoSpace;Normal CopyingData"; got != want {
		t.Errorf("events = %s, want %s", got, want)
	}
}
