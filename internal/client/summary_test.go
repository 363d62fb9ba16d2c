package client

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// deployedPair returns a job with the deployed contracts a and b, and the ComputeContracts by name.
func deployedPair() (*v1alpha1.EphemeralInfra, map[string]*v1alpha1.ComputeContract) {
	job, contracts := &v1alpha1.EphemeralInfra{}, map[string]*v1alpha1.ComputeContract{}
	for _, name := range []string{"a", "b"} {
		job.Spec.Contracts = append(job.Spec.Contracts, v1alpha1.Contract{Name: name, State: v1alpha1.ContractRequested})
		job.Status.Contracts = append(job.Status.Contracts, v1alpha1.ContractStatus{Name: name, Phase: v1alpha1.ContractPhaseDeployed, Winner: "did:plc:host"})
		job.Status.Requests = append(job.Status.Requests, v1alpha1.ContractRequest{Contract: name, ComputeContract: name})
		contracts[name] = &v1alpha1.ComputeContract{}
	}
	return job, contracts
}

func TestStateFollowsThePhaseAndTheHold(t *testing.T) {
	job, contracts := deployedPair()
	for phase, want := range map[v1alpha1.ContractPhase]GuestState{
		v1alpha1.ContractPhaseRequesting: StateStarting, v1alpha1.ContractPhaseReleasing: StateEnding,
		v1alpha1.ContractPhaseReleased: StateEnded, v1alpha1.ContractPhaseFailed: StateFailed,
	} {
		job.Status.Contracts[0].Phase = phase
		assert.Equal(t, want, Summarize(view.AsDeployment(job), false, contracts)[0].State)
	}
	job.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionOnHold, Status: metav1.ConditionTrue}}
	assert.Equal(t, StateOnHold, Summarize(view.AsDeployment(job), false, contracts)[1].State)
}

// The conditions name only the first of two blocked moves, and the user cannot read ComputeContracts.
func TestSummaryShowsTheTypedStateOfEachGuest(t *testing.T) {
	job, _ := deployedPair()
	end := new(metav1.Date(2030, 1, 2, 0, 0, 0, 0, time.UTC))
	job.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionMoving, Status: metav1.ConditionFalse, Message: "a (first)"}}
	job.Status.States = []v1alpha1.GuestStatus{
		{Contract: "a", State: v1alpha1.GuestMoveBlocked, Verdict: v1alpha1.VerdictFailed, Message: "first", Price: "0"},
		{Contract: "b", State: v1alpha1.GuestMoveBlocked, Verdict: v1alpha1.VerdictFailed, Message: "second", EndsAt: end},
	}
	guests := Summarize(view.AsDeployment(job), false, nil)
	assert.Equal(t, []any{StateMoveBlocked, "first", "free"}, []any{guests[0].State, guests[0].Message, guests[0].Price})
	assert.Equal(t, []any{StateMoveBlocked, "second", end}, []any{guests[1].State, guests[1].Message, guests[1].EndsAt})
}
