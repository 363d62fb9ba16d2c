package problem

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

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
