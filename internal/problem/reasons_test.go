package problem

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	hosting "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

type carrier int

const (
	onGuest   carrier = iota // the ComputeContract of a running guest
	onRequest                // a ComputeContract without a guest
	onDeployment
	onAccount
	onOffer
	onHosted // a ManagedDeployment
	asCode   // the diagnostic code of a ManagedDeployment
)

// verdicts lists the reasons of each condition. A harmless reason describes a normal course of events,
// something that the user has asked for, or something that another problem covers.
var verdicts = []struct {
	on                            carrier
	condition, problems, harmless string
}{
	{onRequest, "BidderFound=False", "UnknownPolicy NoAccount NobodyAsked NoBid SecretMissing Failed", "Asking Closing Released WaitingForStorage"},
	{onRequest, "BidderFound=True", "", "Awarded Held"},
	{onRequest, "Diverged=True", "", "UnknownGuest"}, // The deployment is on hold.
	{onGuest, "Configured=True", "", "Configured"},
	{onGuest, "Configured=False", "UserDataFailed SecretMissing", ""},
	{onGuest, "Configured=Unknown", "DeliveryUnconfirmed", "UserDataRuns"},
	{onGuest, "Healthy=True", "", "ChecksPassed"},
	{onGuest, "Healthy=False", "CheckFailed", ""},
	{onGuest, "Healthy=Unknown", "ChecksPending", ""},
	{onGuest, "RoutesOpen=False", "PortClosed PortSpeaksTLS", ""},
	{onGuest, "DiskPressure=True", "DiskAlmostFull DiskFull", ""},
	{onGuest, "MemoryPressure=True", "OutOfMemory", ""},
	{onGuest, "GuestCrashed=True", "Crashed", ""},
	{onGuest, "GuestReachable=True", "", "GuestReachable"},
	{onGuest, "GuestReachable=False", "GuestUnreachable", ""},
	{onGuest, "FailureConfirmed=True", "", "ProbeRequested ProbeFailed"},
	{onGuest, "GuestBooted=True", "", "GuestBooted"},
	{onGuest, "GuestBooted=False", "EmergencyMode RescueMode", ""},
	{onGuest, "GuestStopped=True", "PoweredOff Suspended", "Stopped"},
	{onGuest, "PowerApplied=True", "", "PowerApplied"},
	{onGuest, "PowerApplied=False", "PowerPending PowerUnsupported", "UserDataRuns BackingUp"},
	{onGuest, "PortsReturned=False", "PortsMissing", ""},
	{onGuest, "Ending=True", "Notice", ""},
	{onGuest, "ReceiptCurrent=True", "", "ReceiptCurrent"},
	{onGuest, "ReceiptCurrent=False", "ReceiptChanged AddressChanged AddressRefused", ""},
	{onGuest, "HostReachable=True", "", "HostReachable"},
	{onGuest, "HostReachable=False", "DirectoryUnavailable PeerPDSUnavailable PeerInactive PeerUnusable", ""},
	{onGuest, "RecordsWritable=True", "", "RecordsWritable"},
	{onGuest, "RecordsWritable=False", "RateLimited RepoNotWritable RepoUnavailable ServerBusy", ""},
	{onGuest, "PeersCurrent=False", "PeersNotDelivered", ""},
	{onGuest, "KeysCurrent=True", "", "Delivered"},
	{onGuest, "KeysCurrent=Unknown", "", "DeliveryPending"},
	{onGuest, "KeysCurrent=False", "NotDelivered NotApproved AgentTooOld", ""},
	{onGuest, "SecretCurrent=False", "NotDelivered NotApproved AgentTooOld SecretMissing SecretHookFailed", ""},
	{onGuest, "ConnectionsCurrent=False", "NotDelivered NotApproved AgentTooOld ConnectionFailed", ""},
	{onGuest, "ConnectionsApproved=True", "", "Approved"},
	{onGuest, "BackedUp=True", "", "BackedUp"},
	{onGuest, "BackedUp=False", "StorageUnavailable RepositoryMissing RepositoryDamaged RepositoryFull WrongPassword Inconsistent Superseded " +
		"BackupFailed PathMissing LinkOutsidePaths HookFailed Overdue AgentTooOld AReasonOfALaterRelease", "NoBackupYet Fenced FinalBackupFailed"},
	{onGuest, "Restored=True", "", "Restored NothingToRestore PredecessorLost PathNotDeclared"},
	{onGuest, "Restored=False", "NoSpace RestoreFailed BackupNotFound PrepareFailed SecretMissing Inconsistent", "Restoring Standby"},
	{onDeployment, "Moving=True", "", "WaitingForHost CopyingData FinalBackup Restoring Starting ReleasingOldGuest Aborting"},
	{onDeployment, "Moving=False", "MoveBlocked MoveFailed", "MoveAborted"},
	{onDeployment, "OnHold=True", "RepositoryRolledBack ChangedWhileObserveOnly UnknownGuest", ""},
	{onDeployment, "Executing=False", "RepositoryUnchecked RepoMissing CollectionMissing NotGranted", "ObserveOnly NotWritable OtherExecutor"},
	{onDeployment, "ContractsAdmitted=False", "QuotaExceeded Denied WebhookFailed Forbidden Invalid NameTaken", ""},
	{onDeployment, "ContractsSupported=False", "UnsupportedComputeKind", ""},
	{onDeployment, "ContractsConfigured=False", "", "Failed"}, // It repeats Configured.
	{onDeployment, "ContractsCurrent=False", "Changed ReplacementFailed", "Replacing"},
	{onDeployment, "Ready=False", "", "JobRunning Replacing NoHost"}, // NoHost is an obstacle, which the guest's state covers.
	{onDeployment, "Complete=True", "", "Succeeded"},
	{onDeployment, "Failed=True", "", "Failed DeadlineExceeded"}, // Whoever runs a job waits for its outcome.
	{onDeployment, "SecretsAgreed=False", "RecordChanged", ""},
	{onDeployment, "BackedUp=False", "BackupsMissing", ""},
	{onDeployment, "WorkspaceBound=True", "", "Bound"},
	{onDeployment, "WorkspaceBound=False", "WorkspaceGone", ""},
	{onDeployment, "RecordValid=True", "", "Valid"},
	{onDeployment, "RecordValid=False", "InvalidRecord", ""},
	{onDeployment, "RecordEnded=True", "", "Ended"},
	{onDeployment, "ExpiredAtFirstSight=True", "", "Expired"},
	{onDeployment, "SyncConflict=True", "", "RecordWon"}, // The client that lost has received an error.
	{onDeployment, "SyncConflict=False", "", "NoConflict"},
	{onDeployment, "StatusContested=True", "ForeignWriter", ""},
	{onDeployment, "StatusContested=False", "", "Uncontested"},
	{onDeployment, "Reconciling=True", "NotObserved", "InProgress"},
	{onAccount, "Ready=True", "", "Serving"},
	{onAccount, "Ready=False", "NotApplied SwapNotSupported", "AccessWithdrawn"},
	{onAccount, "Ready=Unknown", "NotReachable", ""},
	{onAccount, "Reachable=False", "NotResolved", ""},
	{onAccount, "Authorized=False", "NoCredentials", ""},
	{onAccount, "SwapSupported=False", "", "Ignored"},  // Ready is also False.
	{onAccount, "Streaming=False", "", "Disconnected"}, // Reads do not depend on events.
	{onAccount, "InUse=True", "Bound Orphans", ""},
	{onAccount, "SessionExpiring=True", "ExpiresSoon Expired", ""},
	{onAccount, "Truncated=True", "WorkspaceFull", ""},
	{onAccount, "Truncated=False", "", "AllServed"},
	{onAccount, "NameConflict=True", "NameConflict", ""},
	{onAccount, "Executor=False", "OtherExecutor", ""},
	{onAccount, "Orphans=True", "UnknownGuest HeartbeatStale", ""},
	{onAccount, "Orphans=False", "", "OtherInstallation"},
	{onAccount, "NotifyFailed=True", "NotifyFailed", ""},
	{onAccount, "PingFailed=True", "PingFailed", ""},
	{onAccount, "StoreAlmostFull=True", "StoreAlmostFull", ""},
	{onOffer, "Ready=True", "", "Published"},
	{onOffer, "Ready=False", "NoAccount AlreadyOffered Unheard JetstreamUnavailable NoProvider RateLimited PrivatePDS PDSUnreachable RequestersUnreachable " +
		"RelayUnavailable RelayPortTaken DataDiskFull", "Ending"},
	{onOffer, "TenantsReachable=False", "DirectoryUnavailable PeerPDSUnavailable PeerInactive PeerUnusable", ""},
	{onOffer, "ProviderReady=False", "HostDiskFull HypervisorUnavailable", ""},
	{onOffer, "ImagesReady=False", "ImageUnavailable", ""},
	{onOffer, "DiskAvailable=False", "HostDiskAlmostFull", ""},
	{onOffer, "MemoryAvailable=False", "HostOutOfMemory", ""},
	{onOffer, "RecoveryNeeded=True", "DeploymentMissing UnknownClaimant DrainMissed EvictionMissed LedgerAhead", ""},
	{onOffer, "Isolated=False", "", "KVMUnavailable Unconfined RestartRequired"},
	{onOffer, "WarmPoolReady=True", "", "Filled"},
	{onOffer, "WarmPoolReady=False", "BootFailed Unsupported", "Filling NoCapacity OfferInactive ImageDownloading"},
	{onHosted, "Ready=False", "", "Stopped Suspended PoweredOff PowerCut Paused Deleting"},
	{onHosted, "Booted=False", "", "NotResponding"}, // The requester has the problem.
	{asCode, "Ready=False", "LedgerMissing LedgerAhead DiskLost DiskNotGrown HostDiskFull HostDiskReadOnly HostLost HypervisorUnavailable " +
		"SandboxUnavailable ImageUnavailable ProviderUnknown IdentityTaken ACodeOfAnotherProvider", strings.Join(harmlessCodes, " ")},
}

// A collection only shows records. If it keeps a guest from running, that deployment has a problem.
const collectionReasons = "AlreadyCollected RepoNotFound RepoNotReady Deleting Orphaning MaxItems"

// withCondition returns a workspace in which one object has had a condition for almost a day.
func withCondition(on carrier, condition, reason string) *Workspace {
	w, infra, cc := runningGuest()
	kind, status, _ := strings.Cut(condition, "=")
	c := metav1.Condition{Type: kind, Status: metav1.ConditionStatus(status), Reason: reason, Message: "details", LastTransitionTime: ago(23 * time.Hour)}
	state := &infra.Status.States[0]
	switch on {
	case onRequest:
		cc.Status = v1alpha1.ComputeContractStatus{Conditions: []metav1.Condition{c}}
		state.State, infra.Status.Contracts[0].Phase = v1alpha1.GuestRequesting, v1alpha1.ContractPhaseRequesting
	case onGuest:
		cc.Status.Conditions = []metav1.Condition{c}
	case onDeployment:
		infra.Status.Conditions = []metav1.Condition{c}
	case onOffer:
		conditions := []metav1.Condition{{Type: hosting.ConditionReady, Status: isTrue}}
		meta.SetStatusCondition(&conditions, c)
		w.Add(&hosting.ComputeOffer{Spec: hosting.ComputeOfferSpec{Drain: &hosting.Drain{}}, Status: hosting.ComputeOfferStatus{Conditions: conditions}})
	case onHosted:
		w.Add(&hosting.ManagedDeployment{Status: hosting.ManagedDeploymentStatus{Conditions: []metav1.Condition{c}}})
	case asCode:
		w.Add(&hosting.ManagedDeployment{Status: hosting.ManagedDeploymentStatus{DiagnosticCode: reason, Conditions: []metav1.Condition{c}}})
	case onAccount:
		w.Repos = []v1alpha1.AtprotoRepo{{Status: v1alpha1.AtprotoRepoStatus{Access: v1alpha1.AccessReadWrite, Conditions: []metav1.Condition{c}}}}
	}
	switch { // The controllers write these fields together with the condition.
	case kind == v1alpha1.ConditionHealthy:
		addCheck(cc)
	case kind == v1alpha1.ConditionMoving:
		state.Move = &v1alpha1.MoveStatus{Reason: reason, Blocked: c.Status == isFalse, Message: c.Message}
	case kind == v1alpha1.ConditionContractsCurrent && reason != v1alpha1.ReasonReplacing:
		state.State, state.Message = v1alpha1.GuestChanged, c.Message
	}
	return w
}

func TestEveryReasonIsAProblemOrHarmless(t *testing.T) {
	judged := append(strings.Fields(collectionReasons), slices.Collect(maps.Keys(lossCauses))...)
	judged = append(slices.AppendSeq(judged, maps.Keys(certificateRemedies)), v1alpha1.ReasonCertificateFailed)
	for _, v := range verdicts {
		for reason := range strings.FieldsSeq(v.problems) {
			if got := List(withCondition(v.on, v.condition, reason), now); assert.Len(t, got, 1, "%s %s", v.condition, reason) {
				assert.NotEmpty(t, got[0].Remedy)
				assert.NotEmpty(t, got[0].Severity)
			}
		}
		for reason := range strings.FieldsSeq(v.harmless) {
			assert.Empty(t, List(withCondition(v.on, v.condition, reason), now), "%s %s", v.condition, reason)
		}
		kind, _, _ := strings.Cut(v.condition, "=")
		judged = slices.Concat(judged, []string{kind}, strings.Fields(v.problems), strings.Fields(v.harmless))
	}
	for _, dir := range []string{
		"pkg/apis/socialweb/v1alpha1", "pkg/apis/hosting/v1alpha1", "pkg/provider",
		"internal/controller/bidder", "internal/controller/hosting/decision", "internal/provider/qemu",
	} {
		for _, name := range constantsIn(t, dir, "[rR]eason|Condition|Code") {
			assert.True(t, slices.Contains(judged, name), "%s of %s is neither a problem nor declared harmless: add it to verdicts", name, dir)
		}
	}
	assert.Subset(t, constantsIn(t, "pkg/provider", "Code"), harmlessCodes)
}

func TestTheReferenceNamesEveryProblemOfAGuest(t *testing.T) {
	reference, err := os.ReadFile("../../docs/reference/conditions.md")
	require.NoError(t, err)
	for _, v := range verdicts {
		for reason := range strings.FieldsSeq(v.problems) {
			// The remedy for a notice depends on more than its condition, so health.md describes it.
			if v.on == onGuest && reason != "AReasonOfALaterRelease" && reason != v1alpha1.ReasonNotice {
				assert.Regexp(t, `\b`+reason+`\b`, string(reference), "add it to Names in internal/model/fault, and run make reference")
			}
		}
	}
}

// constantsIn returns the values of a package's string constants whose names have one of the prefixes.
func constantsIn(t *testing.T, dir, prefixes string) (values []string) {
	t.Helper()
	files, err := filepath.Glob("../../" + dir + "/*.go")
	require.NoError(t, err)
	declaration := regexp.MustCompile(`\b(?:` + prefixes + `)\w+ += "([A-Z]\w+)"`)
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		for _, match := range declaration.FindAllSubmatch(text, -1) {
			values = append(values, string(match[1]))
		}
	}
	require.NotEmpty(t, values)
	return values
}
