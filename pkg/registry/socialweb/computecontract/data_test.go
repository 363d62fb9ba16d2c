package computecontract

import (
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestPhaseColumnShowsTheDataRole(t *testing.T) {
	for role, want := range map[socialweb.DataRole]string{
		socialweb.DataStandby: "Held (standby)", socialweb.DataActive: "Held", socialweb.DataFenced: "Held (fenced)",
	} {
		c := &socialweb.ComputeContract{}
		c.Spec.DataRole, c.Status.Phase = role, socialweb.ComputeHeld
		require.Equal(t, want, columns.Narrow[0].Cell(c))
		c.Status.Phase = socialweb.ComputeReleased
		require.Equal(t, "Released", columns.Narrow[0].Cell(c))
	}
}

func TestHealthExplainsAPendingRestore(t *testing.T) {
	c := &socialweb.ComputeContract{}
	c.Status.Phase = socialweb.ComputeRequesting
	c.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionRestored, Status: metav1.ConditionFalse, Message: "raise resources.storage"}}
	completeReady(c, clock.RealClock{})
	require.Equal(t, "raise resources.storage", healthOf(c, nil).Message)
}
