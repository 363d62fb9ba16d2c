package problem

import (
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestOnlyAnInstallationWithoutGuestsSuggestsARecovery(t *testing.T) {
	w, _, _ := runningGuest()
	w.Repos = []v1alpha1.AtprotoRepo{{}}
	w.Repos[0].Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionOrphans, Status: isFalse}}
	require.False(t, w.GuestsAreElsewhere())
	clear(w.Contracts)
	require.True(t, w.GuestsAreElsewhere())
	require.Equal(t, []string{"recover"}, Notes(w, now)[0].Command)
	w.Repos[0].Status.Conditions = nil
	require.False(t, w.GuestsAreElsewhere())
}
