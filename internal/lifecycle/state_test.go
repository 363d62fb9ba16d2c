package lifecycle

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/fault"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func (w *dataWorld) expectState(state v1alpha1.GuestState, reason string) *v1alpha1.GuestStatus {
	w.t.Helper()
	w.settle()
	got := w.d.Status.StateOf("front")
	require.Equal(w.t, []string{string(state), reason}, []string{string(got.State), got.Reason}, got.Message)
	return got
}

func (w *dataWorld) checkPort(port int32) {
	w.d.Spec.Checks = []v1alpha1.Check{{Contract: "front", TCPSocket: &v1alpha1.TCPSocketCheck{Port: port}}}
}

func (w *dataWorld) reportChecks(cc *v1alpha1.ComputeContract, status metav1.ConditionStatus) {
	w.settle()
	cc.Status.ChecksDigest = compute.ChecksDigest(&cc.Spec)
	w.set(cc, v1alpha1.ConditionHealthy, status, "Any")
}

func TestChecksDecideReadinessAndNeverEndAGuest(t *testing.T) {
	w := servingWorld(t)
	w.d.Spec.ReplaceUnreachableAfterSeconds = new(int32(60))
	w.checkPort(80)
	w.expectState(v1alpha1.GuestStarting, v1alpha1.ReasonChecksPending)
	w.expectCondition("Reconciling", metav1.ConditionTrue, v1alpha1.ReasonChecksPending, "")
	w.reportChecks(w.guests[0], metav1.ConditionTrue)
	w.expectCondition(v1alpha1.ConditionReady, metav1.ConditionTrue, "AsAsked", "")

	w.checkPort(81)
	w.expectCondition(v1alpha1.ConditionReady, metav1.ConditionFalse, v1alpha1.ReasonChecksPending, "")
	w.reportChecks(w.guests[0], metav1.ConditionFalse)
	since := w.expectState(v1alpha1.GuestUnhealthy, v1alpha1.ReasonCheckFailed).Since
	w.now = w.now.Add(24 * time.Hour)
	w.expect("guests: Active")
	require.Equal(t, since, w.d.Status.StateOf("front").Since)

	w.contract().PowerState = v1alpha1.PowerStopped
	w.set(w.guests[0], v1alpha1.ConditionGuestStopped, metav1.ConditionTrue, v1alpha1.ReasonStopped)
	w.expectState(v1alpha1.GuestStopped, v1alpha1.ReasonStopped)
	w.expectCondition(v1alpha1.ConditionReady, metav1.ConditionTrue, "AsAsked", "")
}

func TestMoveWaitsForTheChecks(t *testing.T) {
	w := servingWorld(t)
	w.checkPort(80)
	w.edit("larger")
	_, next := w.moveUntil(starting)
	w.configure(next, metav1.ConditionTrue)
	w.now = w.now.Add(24 * time.Hour)
	w.expect("guests: Fenced, Active; move: Starting")
	require.EqualValues(t, 4, w.expectState(v1alpha1.GuestMoving, v1alpha1.ReasonStarting).Move.Step)
	w.reportChecks(next, metav1.ConditionFalse)
	blocked := w.expectState(v1alpha1.GuestMoveBlocked, v1alpha1.ReasonStarting)
	require.Contains(t, blocked.Message, "`kubectl infra move "+w.d.Name+" front --abort`")
	w.reportChecks(next, metav1.ConditionTrue)
	w.expect("guests: released Fenced, Active; move: ReleasingOldGuest")
	w.expectState(v1alpha1.GuestRunning, "")
}

func TestReplacementWaitsForTheChecks(t *testing.T) {
	w := newDataWorld(t)
	w.contract().Data, w.d.Spec.Backups = nil, nil
	w.checkPort(80)
	w.settle()
	w.place(w.guests[0], hostA)
	w.configure(w.guests[0], metav1.ConditionTrue)
	w.reportChecks(w.guests[0], metav1.ConditionTrue)
	w.edit("larger")
	w.settle()
	w.place(w.guests[1], hostB)
	w.configure(w.guests[1], metav1.ConditionTrue)
	w.now = w.now.Add(24 * time.Hour)
	w.expectState(v1alpha1.GuestRunning, v1alpha1.ReasonReplacing)
	require.False(t, w.guests[0].Spec.Release || w.guests[1].Spec.Release)
	w.reportChecks(w.guests[1], metav1.ConditionTrue)
	w.settle()
	require.True(t, w.guests[0].Spec.Release)
}

func TestVanishedContractGetsNoSecondGuest(t *testing.T) {
	for name, forget := range map[string]func(*v1alpha1.EphemeralInfraStatus){
		"without its message":          func(s *v1alpha1.EphemeralInfraStatus) { s.Contracts[0].Message = "" },
		"stored by an earlier release": func(s *v1alpha1.EphemeralInfraStatus) { s.States = nil },
	} {
		t.Run(name, func(t *testing.T) {
			w := servingWorld(t)
			w.guests[0] = nil
			w.expectState(v1alpha1.GuestFailed, v1alpha1.ReasonFailed)
			forget(&w.d.Status)
			w.now = w.now.Add(time.Hour)
			w.expect("guests: deleted")
			require.Equal(t, v1alpha1.DoubtVanished, w.d.Status.StateOf("front").Doubt)
		})
	}
}

func TestRetryDoesNotRestartTheWaitForAHost(t *testing.T) {
	w := newDataWorld(t)
	since := w.expectState(v1alpha1.GuestRequesting, "").WaitingSince
	require.NotNil(t, since)
	w.guests[0].Status.Phase, w.now = v1alpha1.ComputeFailed, w.now.Add(replaceAfter)
	w.expect("guests: deleted, Active")
	require.Equal(t, since, w.d.Status.StateOf("front").WaitingSince)
	w.place(w.guests[1], hostA)
	require.Nil(t, w.expectState(v1alpha1.GuestRestoring, v1alpha1.ReasonRestoring).WaitingSince)
}

func TestLossOutlivesItsGuestForSevenDays(t *testing.T) {
	w := servingWorld(t)
	old, backedUp := w.guests[0], w.backups[0].Time
	w.now = w.now.Add(time.Hour)
	ended, keptUntil := metav1.NewTime(w.now), metav1.NewTime(w.now.Add(24*time.Hour))
	old.Status.Phase, old.Status.KeptUntil = v1alpha1.ComputeFailed, &keptUntil
	old.Status.Attempt = &v1alpha1.ContractAttempt{
		RFP: v1alpha1.RecordReference{URI: "at://did:plc:a/computer.socialweb.market.rfp/key"}, ClosedAt: &ended, ClosedReason: v1alpha1.ReasonHostEnded,
	}
	w.expect("guests: deleted, Active")
	w.place(w.guests[1], hostB)
	w.claim(w.guests[1])
	w.configure(w.guests[1], metav1.ConditionTrue)
	w.backUp(w.guests[1], v1alpha1.BackupScheduled)
	w.expectState(v1alpha1.GuestRunning, "")
	want := v1alpha1.GuestLoss{Contract: "front", Award: "key", Reason: v1alpha1.ReasonHostEnded, Since: backedUp, At: ended, KeptUntil: &keptUntil}
	require.Equal(t, []v1alpha1.GuestLoss{want}, w.d.Status.Losses)
	w.now = ended.Add(7 * 24 * time.Hour)
	w.settle()
	require.Empty(t, w.d.Status.Losses)
}

func TestStateHasTheAcceptedPriceAndTheEarliestEnd(t *testing.T) {
	w := servingWorld(t)
	cc, end := w.guests[0], metav1.NewTime(w.now.Add(48*time.Hour))
	w.contract().Replace = ""
	cc.Status.Attempt = &v1alpha1.ContractAttempt{Bids: []v1alpha1.ConsideredBid{
		{Bidder: hostB, Price: "9 EUR/hour", Lost: "too expensive"}, {Bidder: hostA, Price: "0.05 EUR/hour"},
	}}
	cc.Status.EndsAt = &end
	cc.Status.Conditions = append(cc.Status.Conditions, metav1.Condition{Type: v1alpha1.ConditionEnding, Status: metav1.ConditionTrue, Reason: v1alpha1.ReasonNotice})
	state := w.expectState(v1alpha1.GuestEnding, v1alpha1.ReasonNotice)
	require.Equal(t, "0.05 EUR/hour", state.Price)
	require.Equal(t, &end, state.EndsAt)

	earlier, later := metav1.NewTime(end.Add(-time.Hour)), metav1.NewTime(end.Add(time.Hour))
	require.Equal(t, &earlier, endOf(cc, &earlier))
	require.Equal(t, &end, endOf(cc, &later))
}

func TestGuestIsStartingUntilItIsPrepared(t *testing.T) {
	w := newDataWorld(t)
	w.contract().Data.Prepare = "#!/bin/sh\n"
	w.agree()
	w.settle()
	w.place(w.guests[0], hostA)
	require.Contains(t, w.expectState(v1alpha1.GuestStarting, v1alpha1.ReasonRestoring).Message, "data.prepare")
	data := compute.Data(w.guests[0])
	data.Prepared = true
	w.guests[0].Status.Data = &data
	w.expectState(v1alpha1.GuestRestoring, v1alpha1.ReasonRestoring)
}

func TestAMoveThatWaitsTooLongForAHostIsBlocked(t *testing.T) {
	w := servingWorld(t)
	w.edit("larger")
	w.expectState(v1alpha1.GuestMoving, v1alpha1.ReasonWaitingForHost)
	w.now = w.now.Add(fault.Patience)
	w.expectState(v1alpha1.GuestMoveBlocked, v1alpha1.ReasonWaitingForHost)
	w.place(w.guests[1], hostB)
	w.expectState(v1alpha1.GuestMoving, v1alpha1.ReasonCopyingData)
}
