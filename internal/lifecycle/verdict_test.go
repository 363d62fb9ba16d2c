package lifecycle

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func verdictOf(g *v1alpha1.GuestStatus) string {
	return strings.Join(strings.Fields(fmt.Sprint(g.Verdict, " ", g.Cause, " ", g.Step)), " ")
}

// expectVerdict takes the verdict, the cause and the step, separated by spaces.
func (w *dataWorld) expectVerdict(want string) *v1alpha1.GuestStatus {
	w.t.Helper()
	w.settle()
	g := w.d.Status.StateOf("front")
	require.Equal(w.t, want, verdictOf(g), g.Message)
	return g
}

func TestStepsOfANewGuest(t *testing.T) {
	w := newDataWorld(t)
	w.contract().UserData, w.contract().Data.Prepare = "#!/bin/sh\n", "#!/bin/sh\n"
	w.agree()
	w.checkPort(80)
	require.NotContains(t, w.expectVerdict("Waiting NotObserved Bidding").Message, "--controllers")
	cc := w.guests[0]
	w.set(cc, v1alpha1.ConditionBidderFound, metav1.ConditionFalse, v1alpha1.ReasonAsking)
	w.expectVerdict("Waiting InProgress Bidding")
	w.set(cc, v1alpha1.ConditionBidderFound, metav1.ConditionFalse, v1alpha1.ReasonNoBid)
	w.expectVerdict("Waiting NoBid Bidding")
	w.set(cc, v1alpha1.ConditionRecordsWritable, metav1.ConditionFalse, v1alpha1.ReasonRepoRateLimited)
	w.expectVerdict("Waiting RateLimited Bidding")
	w.set(cc, v1alpha1.ConditionRecordsWritable, metav1.ConditionTrue, "Any")
	w.place(cc, hostA)
	w.expectVerdict("Waiting Restoring Preparing")
	cc.Status.Data.Prepared = true
	w.expectVerdict("Waiting Restoring Restoring")
	w.claim(cc)
	w.configure(cc, metav1.ConditionUnknown)
	w.expectVerdict("Waiting ChecksPending Configuring")
	w.reportChecks(cc, metav1.ConditionTrue)
	require.True(t, w.expectVerdict("Waiting UserDataRuns Configuring").Ready)
	w.now = w.now.Add(time.Hour)
	w.expectVerdict("Reached Configuring")
	w.configure(cc, metav1.ConditionTrue)
	w.expectVerdict("Reached")
}

func TestObstaclesOfAMove(t *testing.T) {
	for name, tt := range map[string]struct {
		state             int
		ofOld             bool
		condition, reason string
		want, text        string
	}{
		"no bid":      {waitingForHost, false, "BidderFound", "NoBid", "Waiting NoBid Bidding", "about NoBid"},
		"no bidder":   {waitingForHost, false, "BidderFound", "NobodyAsked", "Waiting NobodyAsked Bidding", "about NobodyAsked"},
		"hook fails":  {backingUp, true, "BackedUp", "HookFailed", "Waiting BackupFailed BackingUp", "about HookFailed"},
		"overdue":     {backingUp, true, "BackedUp", "Overdue", "Waiting Moving BackingUp", ""},
		"unreachable": {backingUp, true, "GuestReachable", "GuestUnreachable", "Waiting BackupFailed BackingUp", "stage web front --skip-backup"},
		"standby":     {copyingData, false, "Restored", "Standby", "Waiting Moving Restoring", ""},
		"no storage":  {copyingData, false, "Restored", "StorageUnavailable", "Waiting StorageUnavailable Restoring", ""},
		"no space":    {copyingData, false, "Restored", "NoSpace", "Failed NoSpace Restoring", "about NoSpace"},
	} {
		t.Run(name, func(t *testing.T) {
			w := servingWorld(t)
			w.edit("larger")
			old, cc := w.moveUntil(tt.state)
			if tt.ofOld {
				cc = old
			}
			w.set(cc, tt.condition, metav1.ConditionFalse, tt.reason)
			require.Contains(t, w.expectVerdict(tt.want).Message, tt.text)
		})
	}
}

func TestContractWaitsUntilItsBackupIsFound(t *testing.T) {
	w := servingWorld(t)
	cc := w.guests[0]
	w.contract().Data.From = "aaaaaaaa"
	w.agree()
	w.expectVerdict("Waiting Restoring FindingBackup")
	cc.Status.Data.MissingFrom = "aaaaaaaa"
	w.set(cc, v1alpha1.ConditionRestored, metav1.ConditionFalse, v1alpha1.ReasonBackupNotFound)
	w.expectVerdict("Failed BackupNotFound FindingBackup")
	w.contract().Data.From = "bbbbbbbb"
	w.agree()
	w.expectVerdict("Waiting Restoring FindingBackup")
	w.contract().Data.From = ""
	w.agree()
	w.expectVerdict("Reached")
}

func TestResumedGuestReportsItsPortsWithoutDelayingAPipeline(t *testing.T) {
	w := servingWorld(t)
	cc := w.guests[0]
	cc.Status.Data.ResumedAt, cc.Status.Data.ListeningPorts = at(0), []int32{80}
	require.Empty(t, w.expectVerdict("Reached ComparingPorts").Obstacle)
	w.set(cc, v1alpha1.ConditionPortsReturned, metav1.ConditionFalse, v1alpha1.ReasonPortsMissing)
	require.Equal(t, v1alpha1.ReasonPortsMissing, w.expectVerdict("Reached ComparingPorts").Obstacle)
	w.set(cc, v1alpha1.ConditionPortsReturned, metav1.ConditionTrue, "Any")
	w.expectVerdict("Reached")
}

func TestDeniedRequestIsDenied(t *testing.T) {
	d := infra(requested)
	decide := func() {
		d.Status = Decide(&Observed{Deployment: d, Now: now, Gate: Verdict{Allowed: true}, Listed: true, Found: map[string]*v1alpha1.ComputeContract{"front": nil}}).Status
	}
	decide()
	d.Status, _ = Refuse(d, []Refusal{{Do: Create, Contract: "front", Reason: v1alpha1.ReasonDenied, Text: "no large guests"}}, now)
	denied := *d.Status.StateOf("front")
	require.Equal(t, v1alpha1.GuestDenied, denied.State)
	require.Equal(t, "Failed Denied Bidding", verdictOf(&denied))
	decide()
	require.Equal(t, denied, *d.Status.StateOf("front"), "a retry must not change the entry")

	d.Spec.Contracts = append(d.Spec.Contracts, v1alpha1.Contract{Name: "back", State: requested})
	d.Status = Decide(&Observed{Deployment: d, Now: now, Gate: Verdict{Allowed: true}, Listed: true,
		Found: map[string]*v1alpha1.ComputeContract{"front": contract("7:Held"), "back": nil}}).Status
	require.Equal(t, "Reached", verdictOf(d.Status.StateOf("front")), "only the other contract can still be refused")
}

func TestEachGuestOfAJobHasItsOwnOutcome(t *testing.T) {
	for want, tt := range map[v1alpha1.GuestState]struct {
		guest string
		left  time.Duration
		text  string
	}{
		v1alpha1.GuestFailed:           {"8:Failed", time.Hour, ""},
		v1alpha1.GuestDeadlineExceeded: {"8:Requesting", -time.Second, "before these contracts had a guest: back (the requester has no points)"},
	} {
		d := infra(requested).withEntry("einfra-web-front/7").withPhase("Deployed")
		d.Kind, d.Status.ExpiresAt = KindEphemeralInfra, at(tt.left)
		d.Spec.Contracts = append(d.Spec.Contracts, v1alpha1.Contract{Name: "back", State: requested, VMName: "vm"})
		d.Status.Requests = append(d.Status.Requests, v1alpha1.ContractRequest{Contract: "back", ComputeContract: "einfra-web-back", UID: "8"})
		found := map[string]*v1alpha1.ComputeContract{"front": contract("7:Released"), "back": contract(tt.guest)}
		for _, cc := range found {
			cc.OwnerReferences[0].Kind = KindEphemeralInfra
		}
		found["back"].Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionRecordsWritable, Status: metav1.ConditionFalse, Message: "has no points"}}
		for _, lookups := range []map[string]*v1alpha1.ComputeContract{found, nil} { // Finished ComputeContracts are not read again.
			d.Status = Decide(&Observed{Deployment: d, Now: now, Found: lookups}).Status
			front, back := d.Status.StateOf("front"), d.Status.StateOf("back")
			require.Equal(t, []any{v1alpha1.GuestComplete, v1alpha1.VerdictReached, want, v1alpha1.VerdictFailed}, []any{front.State, front.Verdict, back.State, back.Verdict})
			require.Contains(t, back.Message, tt.text)
		}
	}
}

func TestAStagedContractDoesNotContradictTheSuccessOfItsJob(t *testing.T) {
	d := infra(requested).withEntry("einfra-web-front/7").withPhase("Deployed")
	d.Kind, d.Status.ExpiresAt = KindEphemeralInfra, at(time.Hour)
	d.Spec.Contracts = append(d.Spec.Contracts, v1alpha1.Contract{Name: "back", State: v1alpha1.ContractStaged, VMName: "vm"})
	d.Status.Requests = append(d.Status.Requests, v1alpha1.ContractRequest{Contract: "back", ComputeContract: "einfra-web-back", UID: "8"})
	for _, back := range []string{"8:Releasing", "8:Failed"} {
		found := map[string]*v1alpha1.ComputeContract{"front": contract("7:Released"), "back": contract(back)}
		for _, cc := range found {
			cc.OwnerReferences[0].Kind = KindEphemeralInfra
		}
		d.Status = Decide(&Observed{Deployment: d, Now: now, Found: found}).Status
		require.True(t, meta.IsStatusConditionTrue(d.Status.Conditions, v1alpha1.ConditionComplete))
	}
	require.Equal(t, v1alpha1.ContractPhaseFailed, d.lastPhase("back"))
	require.Equal(t, v1alpha1.VerdictReached, d.Status.StateOf("back").Verdict)
}

func TestPowerRequestWaitsForTheEndOfAMove(t *testing.T) {
	w := servingWorld(t)
	w.edit("larger")
	_, next := w.moveUntil(starting)
	w.configure(next, metav1.ConditionFalse)
	w.contract().RestartToken = "again"
	require.Equal(t, v1alpha1.ReasonFenced, w.expectVerdict("Failed MoveFailed ChangingPower").Obstacle)
}

func TestRestartDoesNotInheritTheResultOfTheChecks(t *testing.T) {
	w := servingWorld(t)
	w.checkPort(80)
	w.reportChecks(w.guests[0], metav1.ConditionTrue)
	w.expectVerdict("Reached")
	w.contract().RestartToken = "again"
	w.expectVerdict("Waiting ChecksPending Checking")
}
