package problem

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/fault"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

var now = time.Date(2030, 1, 10, 12, 0, 0, 0, time.UTC)

func ago(d time.Duration) metav1.Time { return metav1.NewTime(now.Add(-d)) }

// runningGuest returns a workspace whose Infra db has had a healthy guest for two days.
func runningGuest() (*Workspace, *v1alpha1.Infra, *v1alpha1.ComputeContract) {
	started := ago(48 * time.Hour)
	cc := &v1alpha1.ComputeContract{ObjectMeta: metav1.ObjectMeta{Name: "db-main", Labels: map[string]string{v1alpha1.LabelKind: "Infra"}}}
	cc.Status.Phase, cc.Status.HeldAt = v1alpha1.ComputeHeld, &started
	infra := &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: "db"}}
	infra.Spec.Contracts = []v1alpha1.Contract{{Name: "main", State: v1alpha1.ContractRequested}}
	infra.Status.Contracts = []v1alpha1.ContractStatus{{Name: "main", Phase: v1alpha1.ContractPhaseDeployed}}
	infra.Status.Requests = []v1alpha1.ContractRequest{{Contract: "main", ComputeContract: cc.Name}}
	infra.Status.States = []v1alpha1.GuestStatus{{Contract: "main", State: v1alpha1.GuestRunning, Verdict: v1alpha1.VerdictReached, Since: started}}
	return &Workspace{Deployments: []*view.Deployment{view.AsDeployment(infra)}, Contracts: map[string]*v1alpha1.ComputeContract{cc.Name: cc}}, infra, cc
}

func addCheck(cc *v1alpha1.ComputeContract) {
	cc.Spec.Checks = []v1alpha1.Check{{TCPSocket: &v1alpha1.TCPSocketCheck{Port: 80}}}
	cc.Status.ChecksDigest = compute.ChecksDigest(&cc.Spec)
}

func only(t *testing.T, w *Workspace, at time.Time) Problem {
	t.Helper()
	problems := List(w, at)
	require.Len(t, problems, 1)
	return problems[0]
}

func TestStartBecomesAProblemAfterTheUserDataOrAnHour(t *testing.T) {
	w, _, cc := runningGuest()
	addCheck(cc)
	cc.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionHealthy, Status: isUnknown, LastTransitionTime: ago(30 * time.Minute)}}
	require.Empty(t, List(w, now.Add(29*time.Minute)))
	require.Equal(t, v1alpha1.ReasonChecksPending, only(t, w, now.Add(30*time.Minute)).Reason)
	cc.Status.Conditions = append(cc.Status.Conditions, metav1.Condition{Type: v1alpha1.ConditionConfigured, Status: isTrue, LastTransitionTime: ago(0)})
	require.Empty(t, List(w, now.Add(4*time.Minute)))
	require.Equal(t, v1alpha1.ReasonChecksPending, only(t, w, now.Add(5*time.Minute)).Reason)
}

func TestGuestThatNeverBootsStaysOneProblem(t *testing.T) {
	w, infra, cc := runningGuest()
	cc.Status, infra.Status.Contracts[0].Phase = v1alpha1.ComputeContractStatus{}, v1alpha1.ContractPhaseRequesting
	infra.Status.States[0] = v1alpha1.GuestStatus{Contract: "main", State: v1alpha1.GuestStarting, Since: ago(0), WaitingSince: new(ago(0))}
	require.Empty(t, List(w, now.Add(4*time.Minute)))
	for _, state := range []v1alpha1.GuestState{v1alpha1.GuestStarting, v1alpha1.GuestFailed, v1alpha1.GuestEnding, v1alpha1.GuestRequesting} {
		infra.Status.States[0].State = state
		p := only(t, w, now.Add(18*time.Minute))
		require.Equal(t, []any{ReasonNoGuest, now}, []any{p.Reason, p.Since}, state)
	}
}

func TestLossLastsUntilItIsDismissedOrAWeekOld(t *testing.T) {
	w, infra, _ := runningGuest()
	infra.Spec.Contracts[0].Replace = v1alpha1.ReplaceOnFailure
	infra.Status.Losses = []v1alpha1.GuestLoss{{Contract: "main", Award: "key", Since: ago(time.Hour), At: ago(0), KeptUntil: new(ago(-24 * time.Hour))}}
	p := only(t, w, now)
	require.Contains(t, p.Message, "from 2030-01-10T11:00:00Z to 2030-01-10T12:00:00Z")
	require.Equal(t, now.Add(24*time.Hour), p.Deadline)
	require.Equal(t, []string{"undelete", "db-main-old", "--award", "key"}, p.Command)
	require.Equal(t, []string{"status", "db", "--dismiss"}, only(t, w, now.Add(25*time.Hour)).Command)
	require.Empty(t, List(w, now.Add(7*24*time.Hour)))
	infra.Annotations = map[string]string{v1alpha1.AnnotationDismissedLosses: "earlier"}
	only(t, w, now)
	infra.Annotations[v1alpha1.AnnotationDismissedLosses] += ",key"
	require.Empty(t, List(w, now))
}

func TestLossOutlivesItsDeletedInfra(t *testing.T) {
	w, infra, _ := runningGuest()
	w.Add(&v1alpha1.AtprotoRepo{ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{
		recovery.LossAnnotation("key"): `{"name": "db", "contract": "main", "award": "key", "at": "2030-01-10T12:00:00Z", "keptUntil": "2030-01-11T12:00:00Z"}`,
		recovery.LossAnnotation("bad"): "{",
	}}})
	infra.Spec.Contracts[0].Replace = v1alpha1.ReplaceOnChange
	require.Equal(t, []string{"undelete", "db-main-old", "--award", "key"}, only(t, w, now).Command, "a new Infra has the name")
	w.Deployments = nil
	require.Equal(t, []string{"undelete", "db/main", "--award", "key"}, only(t, w, now).Command)
	require.Equal(t, []string{"status", "db/main", "--dismiss"}, only(t, w, now.Add(25*time.Hour)).Command)
	require.Empty(t, List(w, now.Add(7*24*time.Hour)))
}

func TestUnreadKindIsAProblemWithBoundedText(t *testing.T) {
	p := only(t, &Workspace{Unread: map[*view.Kind]error{view.Infras: errors.New(strings.Repeat("\x1b[2J\n", 1000))}}, now)
	require.Equal(t, ReasonUnreadable, p.Reason)
	require.False(t, strings.ContainsAny(p.Message, "\x1b\n"))
	require.Less(t, len(p.Message), 2000)
}

func TestOnlyErrorsThatCanHideAProblemCount(t *testing.T) {
	for kind, want := range map[*view.Kind][]int32{
		view.AtprotoRepos: {403, 404, 503}, view.ComputeContracts: {403, 503}, view.ComputeOffers: {503}, view.ManagedDeployments: {503},
	} {
		for _, code := range []int32{403, 404, 503} {
			w := NewWorkspace()
			w.AddError(kind, &apierrors.StatusError{ErrStatus: metav1.Status{Code: code}})
			require.Equal(t, slices.Contains(want, code), len(List(w, now)) == 1, "%s %d", kind.Name, code)
		}
	}
}

func TestFaultyStateIsAProblemWithoutTheComputeContract(t *testing.T) {
	w, infra, _ := runningGuest()
	clear(w.Contracts)
	require.Empty(t, List(w, now))
	for _, state := range []v1alpha1.GuestState{
		v1alpha1.GuestUnhealthy, v1alpha1.GuestUserDataFailed, v1alpha1.GuestBootFailed, v1alpha1.GuestUnreachable, v1alpha1.GuestRestoreFailed, v1alpha1.GuestSuspended,
	} {
		infra.Status.States[0].State = state
		require.Equal(t, Critical, only(t, w, now).Severity, state)
	}
}

func TestGuestWithDataAndNoBidderIsToldToChooseAHost(t *testing.T) {
	w := withCondition(onRequest, "BidderFound=False", v1alpha1.ReasonNobodyAsked)
	w.Contracts["db-main"].Spec = v1alpha1.ComputeContractSpec{Data: &v1alpha1.ContractData{}, Backup: &v1alpha1.BackupLocation{}}
	require.Equal(t, []string{"move", "db", "--to", "HOST"}, only(t, w, now).Command)
}

func TestRestartDoesNotEndAFailedCheck(t *testing.T) {
	w, _, cc := runningGuest()
	addCheck(cc)
	cc.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionHealthy, Status: isFalse, Reason: v1alpha1.ReasonCheckFailed, LastTransitionTime: ago(time.Hour)}}
	before := only(t, w, now)
	cc.Status.Conditions[0], cc.Status.UnhealthySince = metav1.Condition{Type: v1alpha1.ConditionHealthy, Status: isUnknown, LastTransitionTime: ago(0)}, new(ago(time.Hour))
	after := only(t, w, now)
	require.Equal(t, []any{before.Key(), before.Since}, []any{after.Key(), after.Since})
}

func TestOnlyHealthOrTheOwnerEndsAProblem(t *testing.T) {
	for name, c := range map[string]struct {
		change    func(*Workspace, *v1alpha1.Infra, *v1alpha1.ComputeContract)
		recovered bool
	}{
		"it serves": {func(*Workspace, *v1alpha1.Infra, *v1alpha1.ComputeContract) {}, true},
		"it starts": {func(_ *Workspace, i *v1alpha1.Infra, _ *v1alpha1.ComputeContract) {
			i.Status.States[0].State = v1alpha1.GuestStarting
		}, false},
		"its state is outdated": {func(_ *Workspace, _ *v1alpha1.Infra, cc *v1alpha1.ComputeContract) { cc.Status.Conditions = nil }, false},
		"it cannot be read": {func(w *Workspace, _ *v1alpha1.Infra, _ *v1alpha1.ComputeContract) {
			w.Deployments, w.Unread = nil, map[*view.Kind]error{view.Infras: errors.New("timeout")}
		}, false},
		"it was deleted": {func(w *Workspace, _ *v1alpha1.Infra, _ *v1alpha1.ComputeContract) { w.Deployments = nil }, true},
		"it was stopped": {func(_ *Workspace, i *v1alpha1.Infra, cc *v1alpha1.ComputeContract) {
			i.Spec.Contracts[0].PowerState, cc.Status.Conditions = v1alpha1.PowerStopped, nil
		}, true},
	} {
		w, infra, cc := runningGuest()
		cc.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReady, Status: isTrue}}
		c.change(w, infra, cc)
		require.Equal(t, c.recovered, w.Recovered(&Problem{Subject: Subject{Kind: view.Infras.Name, Name: "db", Contract: "main"}}), name)
	}
}

func TestShrunkenDataIsAProblemWhileItsBackupIsKept(t *testing.T) {
	w, infra, _ := runningGuest()
	infra.Spec.Contracts[0].Data = &v1alpha1.ContractData{KeepDays: new(int32(3))}
	backups := []v1alpha1.Backup{{ID: "c", Time: ago(0), Size: 1 << 20}, {ID: "b", Time: ago(time.Hour)}, {ID: "0123abcd99", Time: ago(24 * time.Hour), Size: 1 << 30}}
	infra.Status.Data = []v1alpha1.ContractDataStatus{{Contract: "main", Backups: backups}}
	p := only(t, w, now)
	require.Contains(t, p.Message, "the last full backup is 0123abcd from 2030-01-09T12:00:00Z, and is kept until 2030-01-12T12:00:00Z")
	require.Equal(t, []string{"restore", "db", "--from", "0123abcd"}, p.Command)
	require.Empty(t, List(w, p.Deadline))
	backups[0].Generation, backups[1].Generation = 2, 2
	require.Empty(t, List(w, now), "the owner has restored a smaller backup")
}

func TestAFullDiskIsCriticalAndAKillOrCrashIsAWarningForADay(t *testing.T) {
	w, _, cc := runningGuest()
	compute.ApplyReport(cc, compute.Report{UsedBytes: 1 << 30, KilledAt: now, CrashedAt: now.Add(-time.Hour)}, now)
	summary := func(after time.Duration) (lines []string) {
		for _, p := range List(w, now.Add(after)) {
			lines = append(lines, strings.Join(append([]string{string(p.Severity), p.Reason}, p.Command...), " "))
		}
		return lines
	}
	require.Equal(t, []string{"critical DiskFull ssh db", "warning Crashed", "warning OutOfMemory ssh db"}, summary(0), "a resize would lose the files")
	cc.Spec.Data, cc.Spec.Backup = &v1alpha1.ContractData{}, &v1alpha1.BackupLocation{}
	const disk, memory = "critical DiskFull resize db --storage SIZE", "warning OutOfMemory resize db --memory SIZE"
	require.Equal(t, []string{disk, "warning Crashed", memory}, summary(22*time.Hour))
	require.Equal(t, []string{disk, memory}, summary(23*time.Hour))
	require.Equal(t, []string{disk}, summary(24*time.Hour))
}

func TestAFailedScriptEndsItsGuestOnlyAfterItIsCorrected(t *testing.T) {
	w, infra, cc := runningGuest()
	cc.Status.Conditions = []metav1.Condition{
		{Type: v1alpha1.ConditionConfigured, Status: isFalse, Reason: v1alpha1.ReasonUserDataFailed},
	}
	commands := func() []string { return new(only(t, w, now)).CommandLines("infra", "") }
	require.Equal(t, []string{"infra logs db"}, commands())
	infra.Spec.Contracts[0].UserData = "corrected"
	require.Equal(t, []string{"infra stage db", "infra request db"}, commands())
	infra.Spec.Contracts[0].Replace = v1alpha1.ReplaceOnChange
	require.Equal(t, []string{"infra logs db"}, commands(), "the controller replaces the guest")
}

func TestTheLimitsOfALocalGuestAreNamedOnlyIfItsScriptMeetsThem(t *testing.T) {
	for _, c := range []struct {
		isolation, script string
		named             bool
	}{
		{"process", "exit 3", false},
		{"process", "apt-get install -y nginx", true},
		{"process", "systemctl start nginx", true},
		{"process", "#cloud-config\npackages: [nginx]", true},
		{"vm", "apt-get install -y nginx", false},
	} {
		w, infra, cc := runningGuest()
		infra.Spec.Contracts[0].UserData, cc.Spec.UserData = c.script, c.script
		cc.Status.Platform = &v1alpha1.GuestPlatform{Isolation: c.isolation}
		cc.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionConfigured, Status: isFalse, Reason: v1alpha1.ReasonUserDataFailed}}
		remedy := only(t, w, now).Remedy
		require.Equal(t, c.named, strings.Contains(remedy, "systemd"), "%s, %q: %s", c.isolation, c.script, remedy)
	}
}

func TestAnUndeletedGuestKeepsTheProblemOfItsFailedScript(t *testing.T) {
	w, infra, cc := runningGuest()
	cc.Status.Conditions = []metav1.Condition{
		{Type: v1alpha1.ConditionConfigured, Status: isFalse, Reason: v1alpha1.ReasonUserDataFailed},
	}
	infra.Spec.Contracts[0].UserData, cc.Spec.UserData = "script", "script"
	earlier := only(t, w, now)
	cc.Spec.UserData, cc.Status.AuthorityID = "", "first-guest"
	require.Equal(t, earlier, only(t, w, now))
}

func TestAMoveThatEndedTheOldGuestAndFindsNoHostCanBeAborted(t *testing.T) {
	w, infra, cc := runningGuest()
	cc.Status, infra.Status.Contracts[0].Phase = v1alpha1.ComputeContractStatus{}, v1alpha1.ContractPhaseRequesting
	infra.Status.States[0] = v1alpha1.GuestStatus{Contract: "main", State: v1alpha1.GuestMoving, WaitingSince: new(ago(patience))}
	infra.Status.Data = []v1alpha1.ContractDataStatus{{Contract: "main", Previous: &v1alpha1.PreviousGuest{}}}
	require.Equal(t, []string{"move", "db", "--abort"}, only(t, w, now).Command)
}

func TestOnlyDeployCanWriteAProjectsSecret(t *testing.T) {
	w, infra, cc := runningGuest()
	infra.Labels = map[string]string{view.LabelProject: "true"}
	cc.Status.Conditions = []metav1.Condition{
		{Type: v1alpha1.ConditionSecretCurrent, Status: isFalse, Reason: v1alpha1.ReasonSecretMissing},
	}
	require.Equal(t, []string{"deploy", "db"}, only(t, w, now).Command)
}

func TestRestartThatHasNotBegunIsNoSlowStart(t *testing.T) {
	for name, sent := range map[string]*v1alpha1.AwardPower{"in the spec": nil, "in the attempt": {RestartToken: "again"}} {
		w, _, cc := runningGuest()
		cc.Spec.RestartToken = "again"
		addCheck(cc)
		cc.Status.Attempt = &v1alpha1.ContractAttempt{Power: sent}
		cc.Status.Conditions = []metav1.Condition{
			{Type: v1alpha1.ConditionHealthy, Status: isUnknown, LastTransitionTime: ago(2 * time.Hour)},
			{Type: v1alpha1.ConditionRecordsWritable, Status: isFalse, Reason: v1alpha1.ReasonRepoUnavailable},
		}
		if sent != nil {
			cc.Status.Conditions = append(cc.Status.Conditions, metav1.Condition{Type: v1alpha1.ConditionPowerApplied, Status: isFalse, Reason: v1alpha1.ReasonPowerPending})
		}
		require.Equal(t, v1alpha1.ReasonRepoUnavailable, only(t, w, now).Reason, name)
	}
}

func TestInvalidRecordIsRepublishedOnlyIfThatCanWork(t *testing.T) {
	w, infra, _ := runningGuest()
	w.Repos = []v1alpha1.AtprotoRepo{{ObjectMeta: metav1.ObjectMeta{Name: "bob"}}}
	infra.Spec.Record = &v1alpha1.RecordBinding{RepoRef: v1alpha1.RepoReference{Name: "bob"}}
	infra.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionRecordValid, Status: metav1.ConditionFalse, Reason: "InvalidRecord"}}
	require.Contains(t, only(t, w, now).Command, "--republish")
	infra.Spec.Contracts = nil
	require.Empty(t, only(t, w, now).Command)
	w.Repos[0].Status.Access = v1alpha1.AccessRead
	require.Contains(t, only(t, w, now).Remedy, "owner")
}

func TestCausesInAnEntryHaveTheirOwnRemedies(t *testing.T) {
	for want, entry := range map[string]v1alpha1.GuestStatus{
		"ChangeNotApplied.*set replace to OnChange": {State: v1alpha1.GuestChanged, Cause: fault.ReasonChanged},
		"JobFailed.*kubectl infra logs db":          {State: v1alpha1.GuestFailed, Cause: fault.ReasonJobFailed},
		"DeadlineExceeded.*kubectl infra logs db":   {State: v1alpha1.GuestDeadlineExceeded, Cause: v1alpha1.ReasonDeadlineExceeded},
	} {
		w, infra, _ := runningGuest()
		entry.Contract, entry.Verdict, entry.Message = "main", v1alpha1.VerdictFailed, "details"
		infra.Status.States[0] = entry
		p := only(t, w, now)
		require.Regexp(t, "(?s)"+want, p.Text("kubectl infra", ""))
	}
}

func TestFailingBackupIsAProblemWithoutTheComputeContract(t *testing.T) {
	w, infra, _ := runningGuest()
	w.Contracts, infra.Status.States[0].BackupProblem = nil, &v1alpha1.BackupProblem{Reason: v1alpha1.ReasonHookFailed}
	require.Equal(t, v1alpha1.ReasonHookFailed, only(t, w, now).Reason)
}

func TestFailedUserDataStaysAProblemAfterAStop(t *testing.T) {
	w, _, cc := runningGuest()
	cc.Spec.PowerState = v1alpha1.PowerStopped
	cc.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionConfigured, Status: isFalse, Reason: v1alpha1.ReasonUserDataFailed}}
	require.Equal(t, v1alpha1.ReasonUserDataFailed, only(t, w, now).Reason)
}

func TestBusyHostHasTimeToBid(t *testing.T) {
	w, infra, cc := runningGuest()
	cc.Status = v1alpha1.ComputeContractStatus{
		Phase: v1alpha1.ComputeRequesting, Conditions: []metav1.Condition{{Type: v1alpha1.ConditionBidderFound, Status: isFalse, Reason: v1alpha1.ReasonNoBid}},
	}
	infra.Status.Contracts[0].Phase = v1alpha1.ContractPhaseRequesting
	infra.Status.States[0] = v1alpha1.GuestStatus{Contract: "main", State: v1alpha1.GuestRequesting, Verdict: v1alpha1.VerdictWaiting, WaitingSince: new(ago(10 * time.Second))}
	require.Empty(t, List(w, now))
	require.Equal(t, ReasonNoGuest, only(t, w, now.Add(time.Minute)).Reason)
}
