package guestdata

import (
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// A guest that has rebooted never passes its check, so the check stays pending.
func TestAbortStopsWaitingForAPendingCheck(t *testing.T) {
	t.Parallel()
	infra := &v1alpha1.Infra{}
	infra.Status.Contracts = []v1alpha1.ContractStatus{{Name: "db", Phase: v1alpha1.ContractPhaseDeployed}}
	infra.Status.Requests = []v1alpha1.ContractRequest{{Contract: "db", UID: "old"}}
	progress, err := untilResumed("old", false)(t.Context(), &client.Entry{
		DeclaredGuest: client.DeclaredGuest{Deployment: view.AsDeployment(infra), Contract: "db"},
		Status:        v1alpha1.GuestStatus{Verdict: v1alpha1.VerdictWaiting, Cause: v1alpha1.ReasonChecksPending, Step: v1alpha1.StepChecking},
	})
	require.NoError(t, err)
	require.True(t, progress.Blocked)
	require.Contains(t, progress.Obstacle, "does not run again")
}
