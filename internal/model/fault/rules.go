package fault

import (
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// ReasonRepositoryUnreadable is a reason of BackedUp. Unlike RepositoryDamaged, it means that the damage prevents new backups.
const ReasonRepositoryUnreadable = "RepositoryUnreadable"

// ConditionBackupsMaintained is False while the daily check or prune of a guest's backups fails, and otherwise absent.
const ConditionBackupsMaintained = "BackupsMaintained"

const (
	// ReasonBackupUnreadable is a reason of BackupsMaintained, and after MaintenancePatience also of BackedUp. It means that the
	// storage lists a file, but does not return it. Unlike RepositoryDamaged, it does not mean that data is lost.
	ReasonBackupUnreadable = "BackupUnreadable"
	// ReasonMaintenanceFailed is the reason of BackupsMaintained for any other failure.
	ReasonMaintenanceFailed = "MaintenanceFailed"
)

// MaintenancePatience is how long the check or prune of backups may fail before that is a problem.
const MaintenancePatience = 24 * time.Hour

// ReasonPortSpeaksTLS is a reason of RoutesOpen. It means that the service behind a route refuses plain HTTP.
const ReasonPortSpeaksTLS = "PortSpeaksTLS"

// Patience is how long a step that normally takes seconds may last.
const Patience = 5 * time.Minute

// PortsPatience is how long a port may stay closed after a move or an abort.
const PortsPatience = time.Minute

// EventDuration is how long a kill for lack of memory or a crash remains a problem.
const EventDuration = 24 * time.Hour

const (
	isTrue, isFalse, isUnknown = metav1.ConditionTrue, metav1.ConditionFalse, metav1.ConditionUnknown
	reconciling, stalled       = model.ConditionReconciling, model.ConditionStalled

	requester, backup, check, delivery = "requester", "backup", "check", "delivery"

	createSecret = "Create the Secret, and allow the controller to read it"
	noResize     = "A resize would discard this guest's files, because it has no data paths. Log in, and make it use less"
	allowReads   = "Make the storage return the file, for example by moving it out of an archive storage class. Then take a backup, which checks again"
	moreDisk     = "Log in and delete files, or give the guest a larger disk"
)

// PowerReasons are the reasons of PowerApplied and GuestStopped.
var PowerReasons = []string{
	v1alpha1.ReasonPowerPending, v1alpha1.ReasonPowerUnsupported, v1alpha1.ReasonUserDataRuns, v1alpha1.ReasonBackingUp,
	v1alpha1.ReasonStopped, v1alpha1.ReasonPoweredOff, v1alpha1.ReasonSuspended,
}

// RecordReasons are the reasons of RecordsWritable=False.
var RecordReasons = []string{v1alpha1.ReasonRepoUnavailable, v1alpha1.ReasonRepoRateLimited, v1alpha1.ReasonRepoNotWritable, v1alpha1.ReasonServerBusy}

// harmlessDataReasons includes FinalBackupFailed, because status.losses covers it.
var harmlessDataReasons = []string{
	v1alpha1.ReasonBackedUp, v1alpha1.ReasonNoBackupYet, v1alpha1.ReasonRestoring,
	v1alpha1.ReasonStandby, v1alpha1.ReasonFenced, v1alpha1.ReasonStopped, v1alpha1.ReasonFinalBackupFailed,
}

// Rules is the table, in the order of priority. For each effect, the first rule that has it and selects a condition applies.
var Rules = slices.Concat(hostRules, serviceRules,
	deliveryRules(v1alpha1.ConditionConnectionsCurrent), deliveryRules(v1alpha1.ConditionKeysCurrent), deliveryRules(v1alpha1.ConditionSecretCurrent),
	checkRules, reportRules, projectRules, otherRules)

// A power request comes before a stop, because it may be the remedy for that stop.
var hostRules = []Rule{{
	When: When{Condition: v1alpha1.ConditionRecordsWritable, Status: isFalse, Reason: v1alpha1.ReasonServerBusy}, Owner: requester,
	Group: Contract, Problem: Problem{After: Patience, Severity: Warning, Remedy: "Wait until the API server has written its other records"},
}, {
	When: When{Condition: v1alpha1.ConditionRecordsWritable, Status: isFalse, Except: []string{v1alpha1.ReasonServerBusy}}, Owner: requester,
	Copied: RecordReasons,
	Group:  Contract, Problem: Problem{Severity: Warning, Names: "RateLimited, RepoNotWritable, RepoUnavailable", Remedy: "Check the account's login, PDS and rate limit"},
}, {
	When: When{Condition: v1alpha1.ConditionHostReachable, Reason: v1alpha1.ReasonDirectoryUnavailable}, Owner: requester,
	Group: Outage, Problem: Problem{After: time.Minute, Severity: Warning, Remedy: "Check your network, or wait for the directory"},
}, {
	When: When{Condition: v1alpha1.ConditionHostReachable, Reason: v1alpha1.ReasonPeerPDSUnavailable}, Owner: requester,
	Group: Outage, Problem: Problem{After: time.Minute, Severity: Warning, Remedy: "Check your network, or tell the host that its PDS is down"},
}, {
	When: When{Condition: v1alpha1.ConditionHostReachable, Reason: v1alpha1.ReasonPeerInactive}, Owner: requester,
	Group: Outage, Problem: Problem{After: time.Minute, Severity: Warning, Remedy: "Ask the host to activate its account. If the guest runs, back it up"},
}, {
	When: When{Condition: v1alpha1.ConditionHostReachable, Reason: v1alpha1.ReasonPeerUnusable}, Owner: requester,
	Group: Outage, Problem: Problem{After: time.Minute, Severity: Warning, Remedy: "Ask the host to check its PDS and its DID document. If the guest runs, back it up"},
}, {
	When: When{Condition: v1alpha1.ConditionPowerApplied, Status: isFalse, Reason: v1alpha1.ReasonPowerUnsupported}, Owner: requester,
	Unready: true, DeploymentOnly: true, Health: stalled,
	Group: Contract, Problem: Problem{Severity: Warning, Remedy: "Ask the host to upgrade"},
}, {
	When: When{Condition: v1alpha1.ConditionPowerApplied, Status: isFalse, Reason: v1alpha1.ReasonSuspended}, Owner: requester,
	Unready: true, DeploymentOnly: true, Health: stalled,
}, {
	When: When{Condition: v1alpha1.ConditionPowerApplied, Status: isFalse}, Owner: requester,
	Unready: true, DeploymentOnly: true, Health: reconciling, Reasons: PowerReasons,
}, {
	When:  When{Condition: v1alpha1.ConditionPowerApplied, Status: isFalse, Except: []string{v1alpha1.ReasonUserDataRuns, v1alpha1.ReasonSuspended, v1alpha1.ReasonBackingUp}},
	Owner: requester, Group: Contract, Problem: Problem{After: Patience, Severity: Critical, Names: "PowerPending", Remedy: "Ask the host why the guest does not start or stop"},
}, {
	When: When{Condition: v1alpha1.ConditionGuestStopped, Status: isTrue, Reason: v1alpha1.ReasonSuspended}, Owner: requester,
	Unready: true, Health: stalled, State: v1alpha1.GuestSuspended, Down: true,
	Group: Offline, Problem: Problem{Severity: Critical, Remedy: "Ask the host to resume the guest"},
}, {
	When: When{Condition: v1alpha1.ConditionGuestStopped, Status: isTrue, Reason: v1alpha1.ReasonStopped}, Owner: requester,
	Copied:  []string{v1alpha1.ReasonStopped, v1alpha1.ReasonPoweredOff, v1alpha1.ReasonSuspended},
	Unready: true, Health: reconciling, State: v1alpha1.GuestStopped, Down: true,
}, {
	When: When{Condition: v1alpha1.ConditionGuestStopped, Status: isTrue, Except: []string{v1alpha1.ReasonStopped}}, Owner: requester,
	Unready: true, Health: stalled, State: v1alpha1.GuestStopped, Down: true, Reasons: []string{v1alpha1.ReasonPoweredOff},
	Group: Offline, Problem: Problem{Severity: Critical, Names: "PoweredOff", Remedy: "Start the guest", Command: "start NAME"},
}, {
	When: When{Condition: v1alpha1.ConditionReceiptCurrent, Reason: model.ReasonAddressChanged}, Owner: requester,
	Group: Offline, Problem: Problem{Severity: Critical, Remedy: "Accept the new address", Command: "accept-address NAME"},
}, {
	When: When{Condition: v1alpha1.ConditionReceiptCurrent, Reason: model.ReasonAddressRefused}, Owner: requester,
	Group: Offline, Problem: Problem{Severity: Critical, Remedy: "Ask the host to correct the address, and then accept it", Command: "accept-address NAME"},
}, {
	When: When{Condition: v1alpha1.ConditionGuestReachable, Status: isFalse}, Owner: requester,
	Copied:  []string{v1alpha1.ReasonGuestUnreachable},
	Unready: true, Health: reconciling, State: v1alpha1.GuestUnreachable, Down: true, Reasons: []string{v1alpha1.ReasonGuestUnreachable},
	Group: Offline, Problem: Problem{Severity: Critical, Names: "GuestUnreachable", Remedy: "Ask the host whether its machine is online. If it is, restart the guest", Command: "restart NAME"},
}}

var serviceRules = []Rule{{
	When: When{Condition: v1alpha1.ConditionGuestBooted, Status: isFalse}, Owner: requester,
	Copied:  []string{v1alpha1.ReasonEmergencyMode, v1alpha1.ReasonRescueMode},
	Unready: true, Health: stalled, State: v1alpha1.GuestBootFailed, Down: true, Reasons: []string{v1alpha1.ReasonEmergencyMode, v1alpha1.ReasonRescueMode},
	Group: Service, Problem: Problem{Severity: Critical, Names: "EmergencyMode, RescueMode", Remedy: "Log in and repair the guest", Command: "ssh NAME"},
}, {
	When: When{Condition: v1alpha1.ConditionConfigured, Status: isFalse, Reason: v1alpha1.ReasonSecretMissing}, Owner: requester,
	Group: Service, Problem: Problem{Severity: Critical, Remedy: createSecret},
}, {
	When: When{Condition: v1alpha1.ConditionConfigured, Status: isFalse}, Owner: requester,
	Unready: true, DeploymentOnly: true,
	Health: stalled, Final: true, State: v1alpha1.GuestUserDataFailed, Reasons: []string{v1alpha1.ReasonUserDataFailed},
	Group: Service, Problem: Problem{Names: "UserDataFailed", Severity: Critical, Remedy: "Read the log, and correct userData with `kubectl edit`", Command: "logs NAME", Replaces: true},
}, {
	When: When{Condition: v1alpha1.ConditionConfigured, Status: isUnknown, Except: []string{v1alpha1.ReasonUserDataRuns}}, Owner: requester,
	Group: Service, Problem: Problem{After: Patience, Severity: Critical, Names: "DeliveryUnconfirmed", Remedy: "Log in to find the cause", Command: "ssh NAME"},
}}

var checkRules = []Rule{{
	When: When{Condition: v1alpha1.ConditionHealthy, Status: isFalse}, Owner: check,
	Unready: true, Health: reconciling, State: v1alpha1.GuestUnhealthy,
	Group: Service, Problem: Problem{Severity: Critical, Names: "CheckFailed", Remedy: "Log in and repair the service", Command: "ssh NAME"},
}, {
	When: When{Condition: v1alpha1.ConditionHealthy, Status: isUnknown}, Owner: check,
	Unready: true, Health: reconciling, State: v1alpha1.GuestStarting,
}, {
	When: When{Condition: v1alpha1.ConditionRoutesOpen, Status: isFalse, Reason: ReasonPortSpeaksTLS}, Owner: check,
	Group: Service, Problem: Problem{Severity: Critical, Remedy: "Expose the service's HTTP port, or turn off TLS in the service. List the routes", Command: "expose NAME"},
}, {
	When: When{Condition: v1alpha1.ConditionRoutesOpen, Status: isFalse}, Owner: check,
	Group: Service, Problem: Problem{Severity: Critical, Names: "PortClosed", Remedy: "Correct the route's port with `kubectl infra expose`, or log in and start the service", Command: "ssh NAME"},
}}

// These faults do not affect Ready, because the move that repairs them would wait for it.
var reportRules = []Rule{{
	When: When{Condition: v1alpha1.ConditionDiskPressure, Status: isTrue, Reason: v1alpha1.ReasonDiskAlmostFull}, Owner: check,
	Group: v1alpha1.ConditionDiskPressure, Problem: Problem{Severity: Warning, Remedy: moreDisk, WithoutData: noResize, Command: "resize NAME --storage SIZE"},
}, {
	When: When{Condition: v1alpha1.ConditionDiskPressure, Status: isTrue}, Owner: check,
	Group: v1alpha1.ConditionDiskPressure, Problem: Problem{Names: "DiskFull", Severity: Critical, Remedy: moreDisk, WithoutData: noResize, Command: "resize NAME --storage SIZE"},
}, {
	When: When{Condition: v1alpha1.ConditionMemoryPressure, Status: isTrue}, Owner: check,
	Group: v1alpha1.ConditionMemoryPressure, Problem: Problem{
		For: EventDuration, Severity: Warning, Remedy: "Raise the service's own limit if it has one, or give the guest more memory", Command: "resize NAME --memory SIZE",
		Names: "OutOfMemory", WithoutData: noResize,
	},
}, {
	When: When{Condition: v1alpha1.ConditionGuestCrashed, Status: isTrue}, Owner: check,
	Group: v1alpha1.ConditionGuestCrashed, Problem: Problem{
		For: EventDuration, Severity: Warning, Remedy: "Check that the services and their data are intact. If the guest crashes again, ask the host for the cause",
		Names: "Crashed",
	},
}}

var otherRules = []Rule{{
	When: When{Condition: v1alpha1.ConditionEnding, Status: isTrue}, Owner: requester, Copied: []string{v1alpha1.ReasonNotice},
}, {
	When: When{Condition: v1alpha1.ConditionPortsReturned, Status: isFalse, Reason: v1alpha1.ReasonPortsMissing}, Owner: backup,
	Group: Service, Problem: Problem{After: PortsPatience, Severity: Critical, Remedy: "Otherwise, log in and start the service, and make it start at each boot", Command: "ssh NAME"},
}, {
	When: When{Condition: v1alpha1.ConditionRestored, Status: isFalse, Reason: v1alpha1.ReasonPrepareFailed}, Owner: backup,
	Group: Data, Problem: Problem{Severity: Critical, Remedy: "Read the log, and correct data.prepare with `kubectl edit`", Command: "logs NAME", Replaces: true},
}, {
	When: When{Condition: v1alpha1.ConditionRestored, Status: isFalse, Reason: v1alpha1.ReasonRepositoryFull}, Owner: backup,
	Group: Data, Problem: Problem{Severity: Critical, Remedy: "Raise the limit of the backups", Command: "resize NAME --max-backup-size SIZE"},
}, {
	When: When{Condition: v1alpha1.ConditionRestored, Status: isFalse, Reason: v1alpha1.ReasonSecretMissing}, Owner: backup,
	Group: Data, Problem: Problem{Severity: Critical, Remedy: createSecret},
}, {
	When: When{Condition: v1alpha1.ConditionRestored, Status: isFalse, Except: harmlessDataReasons}, Owner: backup,
	Group: Data, Problem: Problem{Severity: Critical, Names: "RestoreFailed, NoSpace, BackupNotFound", Remedy: "Remove the cause, and the restore is retried. List the backups", Command: "backups NAME"},
}, {
	When: When{Condition: v1alpha1.ConditionBackedUp, Reason: v1alpha1.ReasonSuperseded}, Owner: backup,
	Group: Data, Problem: Problem{Severity: Warning, Remedy: "If this guest has the data that you want to keep, make that data the newest backup", Command: "backup NAME --claim"},
}, {
	When: When{Condition: v1alpha1.ConditionBackedUp, Reason: v1alpha1.ReasonRepositoryFull}, Owner: backup,
	Group: Data, Problem: Problem{Severity: Warning, Remedy: "Back up less data, or raise the limit of the backups", Command: "resize NAME --max-backup-size SIZE"},
}, {
	When: When{Condition: v1alpha1.ConditionBackedUp, Reason: v1alpha1.ReasonRepositoryDamaged}, Owner: backup,
	Group: Data, Problem: Problem{
		Severity: Warning, Remedy: "Repair the storage if you can, and take a backup, which sends missing data again. " +
			"Backups that stay damaged expire. To delete them now, add --drop-damaged",
		Command: "backup NAME",
	},
}, {
	When: When{Condition: v1alpha1.ConditionBackedUp, Reason: ReasonRepositoryUnreadable}, Owner: backup,
	Group: Data, Problem: Problem{
		Severity: Critical, Command: "backup NAME",
		Remedy: "No backup can be stored or restored. Repair the file that the cause names, and take a backup. " +
			"If you cannot repair it, move the repository's directory out of the storage, and add --claim to start a new one",
	},
}, {
	When: When{Condition: v1alpha1.ConditionBackedUp, Reason: ReasonBackupUnreadable}, Owner: backup,
	Group: Data, Problem: Problem{Severity: Warning, Remedy: allowReads, Command: "backup NAME"},
}, {
	When: When{Condition: v1alpha1.ConditionBackedUp, Except: harmlessDataReasons}, Owner: backup,
	Group: Data, Problem: Problem{
		Severity: Warning, Remedy: "Remove the cause, and take a backup", Command: "backup NAME",
		Names: "BackupFailed, HookFailed, Inconsistent, LinkOutsidePaths, Overdue, PathMissing, RepositoryMissing, StorageUnavailable, WrongPassword",
	},
}, {
	When: When{Condition: ConditionBackupsMaintained, Status: isFalse}, Owner: backup,
	Group: Data, Problem: Problem{
		After: MaintenancePatience, Severity: Warning, Remedy: "Remove the cause, and take a backup, which checks and prunes again", Command: "backup NAME",
		Names: "BackupUnreadable, MaintenanceFailed",
	},
}, {
	When: When{Condition: v1alpha1.ConditionReceiptCurrent, Status: isFalse}, Owner: requester,
	Copied: []string{v1alpha1.ReasonReceiptChanged},
	Group:  Contract, Problem: Problem{Severity: Warning, Names: "ReceiptChanged", Remedy: "Ask the host why the guest's address or host key has changed"},
}, {
	When: When{Condition: v1alpha1.ConditionPeersCurrent, Status: isFalse}, Owner: delivery,
	Copied: []string{v1alpha1.ReasonPeersNotDelivered},
	Group:  Contract, Problem: Problem{After: Patience, Severity: Warning, Names: "PeersNotDelivered", Remedy: "Log in, and check that /etc/infra is writable", Command: "ssh NAME"},
}}

// deliveryRules returns the rules for the condition of the keys, the connections or the Secret.
func deliveryRules(condition string) []Rule {
	with := func(reason string, p Problem) Rule {
		return Rule{When: When{Condition: condition, Status: isFalse, Reason: reason}, Owner: delivery, Group: Group(condition), Problem: p}
	}
	rules := []Rule{
		with(v1alpha1.ReasonNotApproved, Problem{Severity: Warning, Remedy: "Review the contract and its hosts, and approve it", Command: "agree NAME"}),
		with(v1alpha1.ReasonAgentTooOld, Problem{Severity: Critical, Remedy: "Ask the host to upgrade, and then restart the guest. Until then, backups can lack the Secret", Command: "restart NAME"}),
	}
	undelivered := with(v1alpha1.ReasonNotDelivered, Problem{})
	undelivered.Group, undelivered.Health = "", reconciling
	switch condition {
	case v1alpha1.ConditionConnectionsCurrent:
		failed := with(v1alpha1.ReasonConnectionFailed, Problem{Severity: Critical, Remedy: "Remove the cause, and the guest tries again"})
		failed.Unready, failed.DeploymentOnly, failed.Health = true, true, reconciling
		rules = append(rules, failed, undelivered)
	case v1alpha1.ConditionKeysCurrent:
		rules[0].Health, rules[1].Health = stalled, stalled // The guest keeps other keys than the spec lists.
		rules = append(rules, undelivered)
	case v1alpha1.ConditionSecretCurrent:
		rules = append(rules,
			with(v1alpha1.ReasonSecretMissing, Problem{Severity: Warning, Remedy: createSecret}),
			with(v1alpha1.ReasonSecretHookFailed, Problem{Severity: Critical, Remedy: "Log in, and run the hook to see its output. It is retried until it succeeds", Command: "ssh NAME"}))
	}
	return append(rules, with("", Problem{After: time.Minute, Severity: Critical, Names: "NotDelivered", Remedy: "Check that the guest answers and has free disk space", Command: "ssh NAME"}))
}
