package problem

import (
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/internal/model/fault"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const (
	patience = fault.Patience
	// releasePatience exceeds the requester's own timeouts for a final backup and a confirmation.
	releasePatience = 25 * time.Minute
	// installPatience is how long user data may delay a service.
	installPatience = time.Hour
)

// A rule turns a condition into a problem with the same reason.
type rule struct {
	condition string
	// status and reason restrict the rule, unless they are empty.
	status metav1.ConditionStatus
	reason string
	// harmless lists the reasons that are no problem, or that another problem covers.
	harmless []string
	// after is how long the condition must have lasted. If lasts is set, the problem ends that long after its start.
	after, lasts time.Duration
	severity     Severity
	// In command, the word NAME stands for the object.
	remedy, command string
	// replaces is true if only a new guest ends the problem.
	replaces bool
}

const isTrue, isFalse, isUnknown = metav1.ConditionTrue, metav1.ConditionFalse, metav1.ConditionUnknown

// guestRules returns a group of the rules for a ComputeContract.
func guestRules(group fault.Group) (rules []rule) {
	for i := range fault.Rules {
		if r := &fault.Rules[i]; r.Group == group {
			rules = append(rules, rule{r.Condition, r.Status, r.Reason, r.Except, r.After, r.For, r.Severity, r.Remedy, r.Command, r.Replaces})
		}
	}
	return rules
}

// In each group of rules, the first match hides the later ones, which are usually its consequences.
var (
	offlineRules, serviceRules = guestRules(fault.Offline), guestRules(fault.Service)
	dataRules, contractRules   = guestRules(fault.Data), guestRules(fault.Contract)
	outageRules                = guestRules(fault.Outage)
	updateRules                = [][]rule{
		guestRules(v1alpha1.ConditionKeysCurrent), guestRules(v1alpha1.ConditionConnectionsCurrent), guestRules(v1alpha1.ConditionSecretCurrent),
	}

	deploymentRules = []rule{
		{condition: v1alpha1.ConditionOnHold, status: isTrue, reason: v1alpha1.ReasonUnknownGuest, severity: Critical,
			remedy: "Adopt or release the account's unmanaged guests", command: "orphans"},
		{condition: v1alpha1.ConditionOnHold, status: isTrue, severity: Critical,
			remedy: "Publish the stored spec again, which ends no guest", command: "resume NAME --republish"},
		{condition: v1alpha1.ConditionWorkspaceBound, status: isFalse, severity: Warning, remedy: "Bind the APIExport again"},
		{condition: v1alpha1.ConditionExecuting, status: isFalse, harmless: []string{"ObserveOnly", "NotWritable", v1alpha1.ReasonOtherExecutor},
			severity: Critical, remedy: "Check the AtprotoRepo and its execution policy"},
		{condition: v1alpha1.ConditionContractsAdmitted, status: isFalse, severity: Critical, remedy: "Correct the contract, or ask the cluster's operator to admit it"},
		{condition: v1alpha1.ConditionSecretsAgreed, status: isFalse, severity: Warning, remedy: "Review the edit of the record, and approve it", command: "agree NAME"},
		{condition: v1alpha1.ConditionBackedUp, reason: v1alpha1.ReasonBackupsMissing, severity: Critical, remedy: "Add the contract to spec.backups"},
		{condition: v1alpha1.ConditionContractsSupported, status: isFalse, severity: Warning, remedy: "Set computeKind to vm, or stage the contract"},
		{condition: v1alpha1.ConditionRecordValid, status: isFalse, severity: Warning,
			remedy: "Correct the record, which `kubectl infra record` shows, or write the last valid declaration back", command: "resume NAME --republish"},
		{condition: v1alpha1.ConditionStatusContested, status: isTrue, severity: Warning, remedy: "Stop the other program that writes this record's status"},
		{condition: model.ConditionReconciling, reason: model.Unobserved().Reason, after: patience, severity: Critical, remedy: "Start the controllers"},
	}
	loginRules = []rule{
		{condition: v1alpha1.ConditionReachable, reason: "AccountInactive", severity: Critical, remedy: inactiveRemedy},
		{condition: v1alpha1.ConditionReachable, reason: "RateLimited", severity: Critical, remedy: rateLimitRemedy},
		{condition: v1alpha1.ConditionReachable, reason: "NotFound", severity: Critical,
			remedy: "The account was not found. If it has moved, remove or correct spec.pds. If it was deleted, connect a new account, and use the command recover"},
		{condition: v1alpha1.ConditionReachable, reason: "AddressRefused", severity: Critical,
			remedy: "The PDS has a private address. Start the server with --allow-private-addresses (standalone: allowPrivateAddresses)"},
		{condition: v1alpha1.ConditionReachable, reason: v1alpha1.ReasonDirectoryUnavailable, severity: Critical, remedy: directoryRemedy},
		{condition: v1alpha1.ConditionReachable, reason: "NoDIDDocument", severity: Critical, remedy: documentRemedy},
		{condition: v1alpha1.ConditionReachable, reason: "OtherPDS", severity: Critical,
			remedy: "Remove spec.pds, which names a server that does not serve the account's repository"},
		{condition: v1alpha1.ConditionReachable, reason: "Refused", severity: Critical, remedy: loginRemedy},
		{condition: v1alpha1.ConditionReachable, status: isFalse, severity: Critical, remedy: "Check your network and the account's PDS"},
		{condition: v1alpha1.ConditionAuthorized, reason: "AccountInactive", severity: Critical, remedy: inactiveRemedy},
		{condition: v1alpha1.ConditionAuthorized, reason: "RateLimited", severity: Critical, remedy: rateLimitRemedy},
		{condition: v1alpha1.ConditionAuthorized, reason: v1alpha1.ReasonDirectoryUnavailable, severity: Critical, remedy: directoryRemedy},
		{condition: v1alpha1.ConditionAuthorized, reason: "NoDIDDocument", severity: Critical, remedy: documentRemedy},
		{condition: v1alpha1.ConditionAuthorized, reason: "Unavailable", severity: Critical,
			remedy: "The PDS or its login service does not answer, so the session cannot be checked or renewed. Your credentials are not at fault. Check the PDS and any proxy in front of it"},
		{condition: v1alpha1.ConditionAuthorized, status: isFalse, severity: Critical, remedy: loginRemedy},
		{condition: v1alpha1.ConditionInUse, status: isTrue, severity: Warning,
			remedy: "The AtprotoRepo is being deleted, and accepts no new objects. Its deletion waits for the listed objects"},
		{condition: v1alpha1.ConditionReady, status: isFalse, reason: "SwapNotSupported", severity: Critical,
			remedy: "Move the account to a PDS that enforces swapRecord, or upgrade its PDS and restart this server. To only follow the account, set spec.access to Read"},
		{condition: v1alpha1.ConditionReady, status: isFalse, harmless: []string{"AccessWithdrawn"}, severity: Critical,
			remedy: "Check the AtprotoRepo's conditions and the account's PDS"},
		{condition: v1alpha1.ConditionReady, status: isUnknown, after: patience, severity: Critical, remedy: "Check your network and the account's PDS"},
		{condition: v1alpha1.ConditionSessionExpiring, status: isTrue, severity: Warning, remedy: loginRemedy},
		{condition: v1alpha1.ConditionTruncated, status: isTrue, severity: Warning, remedy: "Delete objects that you do not need, or ask for a higher limit"},
	}
	orphanRules = []rule{
		{condition: v1alpha1.ConditionOrphans, status: isTrue, reason: v1alpha1.ReasonHeartbeatStale, severity: Critical,
			remedy: "Start the other installation, or keep its guests here", command: "takeover NAME"},
		{condition: v1alpha1.ConditionOrphans, status: isTrue, severity: Critical,
			remedy: "After the loss of a machine, use the command recover. Otherwise list the orphans, which can have newer data than your guests, and adopt or release each", command: "orphans"},
	}
	executorRules = []rule{
		{condition: v1alpha1.ConditionExecutor, status: isFalse, severity: Warning,
			remedy: "If that is intended, set spec.execution to ObserveOnly. If the other installation is lost, use the command recover. Otherwise, run the guests here", command: "takeover NAME"},
	}
	// Deleting the object that has the name would delete its record, or end its guests.
	ownNameRules = []rule{
		{condition: v1alpha1.ConditionNameConflict, status: isTrue, severity: Critical,
			remedy: "Create an object with another name, and set its spec.record.uri to the record and its spec.record.repoRef.name to this AtprotoRepo. " +
				"If a followed account has the name, also set spec.namePrefix in its collection"},
	}
	followedNameRules = []rule{
		{condition: v1alpha1.ConditionNameConflict, status: isTrue, severity: Warning,
			remedy: "Set or change spec.namePrefix in this account's InfraCollection or EphemeralInfraCollection. Existing objects keep their names"},
	}
	notifyRules = []rule{{condition: ConditionNotifyFailed, status: isTrue, severity: Warning, remedy: deliveryRemedy}}
	pingRules   = []rule{{condition: ConditionPingFailed, status: isTrue, severity: Warning, remedy: deliveryRemedy}}
	storeRules  = []rule{{condition: ConditionStoreAlmostFull, status: isTrue, severity: Critical,
		remedy: "Delete objects that you do not need, or move the store to PostgreSQL. If writes already fail, first restart the server"}}
)

const deliveryRemedy = "Check the URL and its receiver. The delivery is retried within five minutes"

const inactiveRemedy = "The account is deactivated, suspended or taken down. Activate it at its PDS, or ask the PDS's operator. If it has moved, remove or correct spec.pds"

const directoryRemedy = "The directory that serves the account's DID document does not answer. Check your network, or wait for the directory. The server retries by itself"

const documentRemedy = "Serve the account's DID document at /.well-known/did.json on the domain of its did:web, without a redirect, or check the DID's spelling. The server retries by itself"

const rateLimitRemedy = "Wait until the PDS resets its rate limit, and stop other programs that use up that limit"

const loginRemedy = "Log in again with `infra-apiserver standalone login`, or in a cluster, correct the account's Secret in the credentials namespace or run `kubectl infra login`"

// firstMatch returns the problem of the first matching rule, or nil.
func (s Subject) firstMatch(rules []rule, conditions []metav1.Condition, now time.Time) *Problem {
	for _, r := range rules {
		when := fault.When{Condition: r.condition, Status: r.status, Reason: r.reason, Except: r.harmless}
		if c := when.Find(conditions); c != nil && r.appliesAt(now.Sub(c.LastTransitionTime.Time)) {
			return &Problem{
				Subject: s, Reason: c.Reason, Severity: r.severity, Message: c.Message, Since: c.LastTransitionTime.Time,
				Remedy: r.remedy, Command: s.command(r.command), replaces: r.replaces,
			}
		}
	}
	return nil
}

// appliesAt reports whether a condition of the given age is a problem.
func (r *rule) appliesAt(age time.Duration) bool {
	return (r.after == 0 || age >= r.after) && (r.lasts == 0 || age < r.lasts)
}

// command splits a command into words, and replaces the word NAME with the subject.
func (s Subject) command(text string) []string {
	words := strings.Fields(text)
	if i := slices.Index(words, "NAME"); i >= 0 {
		words[i] = strings.TrimPrefix(s.Object, accountPrefix)
	}
	return words
}

// found returns the problems that are not nil.
func found(candidates ...*Problem) (problems []Problem) {
	for _, p := range candidates {
		if p != nil {
			problems = append(problems, *p)
		}
	}
	return problems
}
