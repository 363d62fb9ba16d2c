package client

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// DeployedPair returns a job with the deployed contracts a and b, and the ComputeContracts by name.
func DeployedPair() (*v1alpha1.EphemeralInfra, map[string]*v1alpha1.ComputeContract) {
	job, contracts := &v1alpha1.EphemeralInfra{}, map[string]*v1alpha1.ComputeContract{}
	for _, name := range []string{"a", "b"} {
		job.Spec.Contracts = append(job.Spec.Contracts, v1alpha1.Contract{Name: name, State: v1alpha1.ContractRequested})
		job.Status.Contracts = append(job.Status.Contracts, v1alpha1.ContractStatus{Name: name, Phase: v1alpha1.ContractPhaseDeployed, Winner: "did:plc:host"})
		job.Status.Requests = append(job.Status.Requests, v1alpha1.ContractRequest{Contract: name, ComputeContract: name})
		contracts[name] = &v1alpha1.ComputeContract{}
	}
	return job, contracts
}

// One of two guests has a condition. Only that guest's state must change, whether or not the user
// can read ComputeContracts.
func TestStateFollowsTheConditionsOfEachGuest(t *testing.T) {
	for want, c := range map[GuestState]metav1.Condition{
		StateStopped:     {Type: v1alpha1.ConditionGuestStopped, Status: metav1.ConditionTrue, Reason: v1alpha1.ReasonPoweredOff},
		StateSuspended:   {Type: v1alpha1.ConditionGuestStopped, Status: metav1.ConditionTrue, Reason: v1alpha1.ReasonSuspended},
		StateUnreachable: {Type: v1alpha1.ConditionGuestReachable, Status: metav1.ConditionFalse},
		StateBootFailed:  {Type: v1alpha1.ConditionGuestBooted, Status: metav1.ConditionFalse},
		StateEnding:      {Type: v1alpha1.ConditionEnding, Status: metav1.ConditionTrue},
	} {
		job, contracts := DeployedPair()
		c.Message = "b (the cause)"
		job.Status.Conditions, contracts["b"].Status.Conditions = []metav1.Condition{c}, []metav1.Condition{c}
		for _, readable := range []map[string]*v1alpha1.ComputeContract{contracts, nil} {
			guests := Summarize(view.AsDeployment(job), false, readable)
			assert.Equal(t, []GuestState{StateRunning, want}, []GuestState{guests[0].State, guests[1].State})
		}
	}
}

func TestStateFollowsThePhaseAndTheHold(t *testing.T) {
	job, contracts := DeployedPair()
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

// A controller that writes no status.states has this fixed sentence. Package lifecycle tests the current controller.
func TestLegacySummaryReadsTheEndFromTheCondition(t *testing.T) {
	job, contracts := DeployedPair()
	job.Status.ExpiresAt = new(metav1.Date(2030, 1, 2, 0, 0, 0, 0, time.UTC))
	contracts["a"].Status.Winner = "did:plc:host"
	contracts["a"].Status.Attempt = &v1alpha1.ContractAttempt{Bids: []v1alpha1.ConsideredBid{
		{Bidder: "did:plc:other", Price: "9 EUR/hour", Lost: "too expensive"}, {Bidder: "did:plc:host", Price: "0.05 EUR/hour"},
	}}
	contracts["a"].Status.Conditions = []metav1.Condition{{
		Type: v1alpha1.ConditionEnding, Status: metav1.ConditionTrue, Message: "the bidder will end the guest at 2030-01-01T12:00:00.000Z: moving",
	}}
	guests := Summarize(view.AsDeployment(job), false, contracts)
	require.Equal(t, "0.05 EUR/hour", guests[0].Price)
	require.Equal(t, time.Date(2030, 1, 1, 12, 0, 0, 0, time.UTC), guests[0].EndsAt.UTC())
	require.Equal(t, job.Status.ExpiresAt, guests[1].EndsAt)
}

// The user cannot read ComputeContracts, and the text of a's host imitates an entry for b. That text
// must change neither the state nor the end of b. The stop reason must still count.
func TestAHostsTextDoesNotDescribeAnotherGuest(t *testing.T) {
	job, _ := DeployedPair()
	job.Status.Conditions = []metav1.Condition{{
		Type: v1alpha1.ConditionEnding, Status: metav1.ConditionTrue, Message: "a (the bidder will end the guest at 2030-01-01T12:00:00Z: x), b (y)",
	}}
	guests := Summarize(view.AsDeployment(job), false, nil)
	assert.Equal(t, []GuestState{StateEnding, StateRunning}, []GuestState{guests[0].State, guests[1].State})
	assert.Equal(t, "the bidder will end the guest at 2030-01-01T12:00:00Z: x", guests[0].Message)
	assert.NotNil(t, guests[0].EndsAt)
	assert.Nil(t, guests[1].EndsAt)

	job.Status.Conditions = []metav1.Condition{{
		Type: v1alpha1.ConditionGuestStopped, Status: metav1.ConditionTrue, Reason: v1alpha1.ReasonPoweredOff, Message: "a (x), b (y)",
	}}
	job.Status.Guests = []v1alpha1.ContractGuest{{Contract: "a", StopReason: v1alpha1.ReasonPoweredOff}, {Contract: "b", StopReason: v1alpha1.ReasonSuspended}}
	guests = Summarize(view.AsDeployment(job), false, nil)
	assert.Equal(t, []GuestState{StateStopped, StateSuspended}, []GuestState{guests[0].State, guests[1].State})
}

// The contract b was edited, and the guest of a is both stopped and evicted. The list must show all three facts.
func TestSummaryShowsAnEditAndAStoppedGuestThatEnds(t *testing.T) {
	job, contracts := DeployedPair()
	job.Status.Conditions = []metav1.Condition{{
		Type: v1alpha1.ConditionContractsCurrent, Status: metav1.ConditionFalse, Reason: "Changed",
		Message: "these contracts changed after they were requested: b; stage and request them again to apply the changes",
	}}
	guests := Summarize(view.AsDeployment(job), false, contracts)
	assert.Equal(t, []GuestState{StateRunning, StateChanged}, []GuestState{guests[0].State, guests[1].State})

	contracts["a"].Status.Conditions = []metav1.Condition{
		{Type: v1alpha1.ConditionEnding, Status: metav1.ConditionTrue, Message: "it ends soon"},
		{Type: v1alpha1.ConditionGuestStopped, Status: metav1.ConditionTrue},
	}
	assert.Equal(t, "the guest is stopped, and it ends soon", Summarize(view.AsDeployment(job), false, contracts)[0].Message)
}

// The conditions name only the first of two blocked moves, and the user cannot read ComputeContracts.
func TestSummaryShowsTheTypedStateOfEachGuest(t *testing.T) {
	job, _ := DeployedPair()
	end := new(metav1.Date(2030, 1, 2, 0, 0, 0, 0, time.UTC))
	job.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionMoving, Status: metav1.ConditionFalse, Message: "a (first)"}}
	job.Status.States = []v1alpha1.GuestStatus{
		{Contract: "a", State: v1alpha1.GuestMoveBlocked, Message: "first", Price: "0"},
		{Contract: "b", State: v1alpha1.GuestMoveBlocked, Message: "second", EndsAt: end},
	}
	guests := Summarize(view.AsDeployment(job), false, nil)
	assert.Equal(t, []any{StateMoveBlocked, "first", "free"}, []any{guests[0].State, guests[0].Message, guests[0].Price})
	assert.Equal(t, []any{StateMoveBlocked, "second", end}, []any{guests[1].State, guests[1].Message, guests[1].EndsAt})
}
