package problem

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/fault"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestGuestThatStartedEmptyIsNotToldToClaim(t *testing.T) {
	w := withCondition(onGuest, "BackedUp=False", v1alpha1.ReasonSuperseded)
	require.Equal(t, []string{"backup", "db", "--claim"}, only(t, w, now).Command)
	w.Contracts["db-main"].Status.Data = &v1alpha1.GuestDataStatus{Restored: v1alpha1.FromNone}
	p := only(t, w, now)
	require.Equal(t, []string{"infra stage db", "infra request db"}, p.CommandLines("infra", ""))
}

func TestUnreadableRepositoryIsCritical(t *testing.T) {
	p := only(t, withCondition(onGuest, "BackedUp=False", fault.ReasonRepositoryUnreadable), now)
	require.Equal(t, Critical, p.Severity)
	require.Contains(t, p.Remedy, "No backup can be")
}

func TestLossSaysWhenTheHostCannotStartTheKeptDisk(t *testing.T) {
	w, infra, _ := runningGuest()
	infra.Status.Losses = []v1alpha1.GuestLoss{{Contract: "main", Award: "old", Reason: v1alpha1.ReasonHostEnded, At: ago(0), KeptUntil: new(ago(-time.Hour))}}
	require.Regexp(t, "^Bring the guest back.* drained", only(t, w, now).Remedy)
	infra.Spec.Contracts[0].Replace = v1alpha1.ReplaceOnFailure
	require.Regexp(t, "^Start the old disk.* drained", only(t, w, now).Remedy)
	require.NotContains(t, only(t, w, now.Add(time.Hour)).Remedy, "drained")
}

func TestReleaseThatWaitsWithoutALimitNamesSkipBackup(t *testing.T) {
	w, infra, cc := runningGuest()
	infra.DeletionTimestamp = new(ago(time.Hour))
	cc.Spec.Release, cc.Spec.Data, cc.Spec.DataRole = true, &v1alpha1.ContractData{}, v1alpha1.DataActive
	cc.Status.Receipt = &v1alpha1.ContractReceipt{}
	cc.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionBackedUp, Status: isFalse, Reason: v1alpha1.ReasonGuestUnreachable, LastTransitionTime: ago(time.Hour)}}
	p := only(t, w, now)
	require.Contains(t, p.Message, "the host keeps no disk")
	require.Equal(t, []string{"delete", "db", "--skip-backup"}, p.Command)
}

func TestFailuresAfterAnAbortSayThatTheScriptDoesNotRun(t *testing.T) {
	w, _, cc := runningGuest()
	addCheck(cc)
	cc.Status.Data = &v1alpha1.GuestDataStatus{ResumedAt: new(ago(10 * time.Minute))}
	cc.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionHealthy, Status: isFalse, Reason: v1alpha1.ReasonCheckFailed, LastTransitionTime: ago(9 * time.Minute)}}
	check := only(t, w, now)
	require.Contains(t, check.Message, "does not run again")
	require.False(t, check.Dismissible())

	cc.Spec.Checks = nil
	cc.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionPortsReturned, Status: isFalse, Reason: v1alpha1.ReasonPortsMissing, LastTransitionTime: ago(9 * time.Minute)}}
	port := only(t, w, now)
	require.True(t, port.Dismissible())
	cc.Annotations = map[string]string{v1alpha1.AnnotationDismissedLosses: compute.PortsDismissal(port.MissingPorts())}
	require.Empty(t, List(w, now))
	cc.Status.Conditions[0].LastTransitionTime = ago(2 * time.Minute)
	require.Equal(t, v1alpha1.ReasonPortsMissing, only(t, w, now).Reason, "a later abort is a new problem")
}

func TestBackupOfAnAbortedMoveIsNamedUntilItIsDismissed(t *testing.T) {
	w, infra, _ := runningGuest()
	infra.Status.Losses = []v1alpha1.GuestLoss{{
		Contract: "main", Award: "failed", Reason: v1alpha1.ReasonMoveAborted, Backup: "0123456789abcdef", At: ago(0), KeptUntil: new(ago(-30 * 24 * time.Hour)),
	}}
	require.Contains(t, only(t, w, now.Add(10*24*time.Hour)).Remedy, "--from db/main@01234567`")
	infra.Annotations = map[string]string{v1alpha1.AnnotationDismissedLosses: "failed"}
	require.Empty(t, List(w, now))
}
