package bidder

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/klog/v2"
	"k8s.io/klog/v2/ktesting"

	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	socialwebv1alpha1 "socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// A restored deployment reports LedgerAhead, and its award has a new power request. The bidder may
// copy that request before and after a rebuild, but not between the steps of the rebuild.
func TestPowerRequestWaitsForRebuild(t *testing.T) {
	s := runningGuest(t)
	s.Remote.Award.Value.Power = market.PowerRecord(socialwebv1alpha1.AwardPower{RestartToken: "again"})
	d := s.Deployment
	d.Generation, d.Status.DiagnosticCode = 1, codeLedgerAhead
	d.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReady, ObservedGeneration: 1}}
	require.NotNil(t, Decide(s).SetPower, "before the rebuild")

	d.Annotations[v1alpha1.AnnotationRebuild] = "true"
	require.Nil(t, Decide(s).SetPower, "after the request for a rebuild")

	delete(d.Annotations, v1alpha1.AnnotationRebuild)
	d.Generation = 2
	require.Nil(t, Decide(s).SetPower, "after the spec was rebuilt")

	before := d.DeepCopy()
	d.Status.Conditions[0].ObservedGeneration = 2
	require.True(t, isRelevantUpdate(before, d))
	require.NotNil(t, Decide(s).SetPower, "after the hosting controller has seen the spec")
}

func TestLedgerAheadIsReportedOnTheOfferAndLoggedOnce(t *testing.T) {
	in := newInstallation(t, false)
	in.guest.Status.DiagnosticCode = codeLedgerAhead
	log := ktesting.NewLogger(t, ktesting.NewConfig(ktesting.BufferLogs(true)))
	for _, k := range []Key{guestKey, guestKey.offerKey(), guestKey.offerKey()} {
		_, err := in.r.Reconcile(klog.NewContext(t.Context(), log), k)
		require.NoError(t, err)
	}
	remedy := "kubectl infra rebuild " + in.guest.Name
	require.Equal(t, reasonLedgerAhead, in.recoveryNeeded().Reason)
	require.Contains(t, in.recoveryNeeded().Message, remedy)
	require.Equal(t, 1, strings.Count(log.GetSink().(ktesting.Underlier).GetBuffer().String(), remedy))

	in.guest.Status.DiagnosticCode = ""
	in.ready(guestKey)
	require.Empty(t, in.recoveryNeeded())
}

func TestDiskUsageDoesNotTriggerAReconcile(t *testing.T) {
	before := runningGuest(t).Deployment
	d := before.DeepCopy()
	d.Status.Guests[0].DiskUsage = quantity("1Gi")
	require.False(t, isRelevantUpdate(before, d))
	d.Status.Guests[0].Phase = v1alpha1.GuestStopped
	require.True(t, isRelevantUpdate(before, d))
}
