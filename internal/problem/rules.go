package problem

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model/health"
	"socialweb.computer/infra-apiserver/internal/model/newaddress"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const (
	// patience is how long a step that normally takes seconds may last.
	patience = 5 * time.Minute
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
	// after is how long the condition must have lasted.
	after    time.Duration
	severity Severity
	// In command, the word NAME stands for the object.
	remedy, command string
}

const isTrue, isFalse, isUnknown = metav1.ConditionTrue, metav1.ConditionFalse, metav1.ConditionUnknown

// In each group of rules, the first match hides the later ones, which are usually its consequences.
var (
	offlineRules = []rule{
		{condition: v1alpha1.ConditionGuestStopped, status: isTrue, reason: v1alpha1.ReasonSuspended, severity: Critical,
			remedy: "Ask the host to resume the guest"},
		{condition: v1alpha1.ConditionGuestStopped, status: isTrue, harmless: []string{v1alpha1.ReasonStopped}, severity: Critical,
			remedy: "Start the guest", command: "start NAME"},
		{condition: v1alpha1.ConditionReceiptCurrent, reason: newaddress.ReasonChanged, severity: Critical,
			remedy: "Accept the new address", command: "accept-address NAME"},
		{condition: v1alpha1.ConditionReceiptCurrent, reason: newaddress.ReasonRefused, severity: Critical,
			remedy: "Ask the host to correct the address, and then accept it", command: "accept-address NAME"},
		{condition: v1alpha1.ConditionGuestReachable, status: isFalse, severity: Critical,
			remedy: "Ask the host whether its machine is online. If it is, restart the guest", command: "restart NAME"},
	}
	serviceRules = []rule{
		{condition: v1alpha1.ConditionGuestBooted, status: isFalse, severity: Critical, remedy: "Log in and repair the guest", command: "ssh NAME"},
		{condition: v1alpha1.ConditionConfigured, status: isFalse, reason: v1alpha1.ReasonSecretMissing, severity: Critical,
			remedy: "Create the Secret, and allow the controller to read it"},
		{condition: v1alpha1.ConditionConfigured, status: isFalse, severity: Critical,
			remedy: "Read the log, and then request a new guest with corrected user data", command: "logs NAME"},
		{condition: v1alpha1.ConditionConfigured, status: isUnknown, harmless: []string{v1alpha1.ReasonUserDataRuns}, after: patience, severity: Critical,
			remedy: "Log in to find the cause", command: "ssh NAME"},
		{condition: v1alpha1.ConditionHealthy, status: isFalse, severity: Critical, remedy: "Log in and repair the service", command: "ssh NAME"},
		{condition: v1alpha1.ConditionRoutesOpen, status: isFalse, severity: Critical,
			remedy: "Correct the route's port, or log in and start the service", command: "ssh NAME"},
		{condition: v1alpha1.ConditionPortsReturned, status: isFalse, reason: v1alpha1.ReasonPortsMissing, after: time.Minute, severity: Critical,
			remedy: "Log in and start the service, and make the user data start it too", command: "ssh NAME"},
	}
	dataRules = []rule{
		{condition: v1alpha1.ConditionRestored, status: isFalse, reason: v1alpha1.ReasonPrepareFailed, severity: Critical,
			remedy: "Read the log, and then request a new guest with a corrected data.prepare", command: "logs NAME"},
		{condition: v1alpha1.ConditionRestored, status: isFalse, harmless: harmlessDataReasons, severity: Critical,
			remedy: "Remove the cause, and the restore is retried. List the backups", command: "backups NAME"},
		{condition: v1alpha1.ConditionBackedUp, harmless: harmlessDataReasons, severity: Warning,
			remedy: "Remove the cause, and take a backup", command: "backup NAME"},
	}
	contractRules = []rule{
		{condition: v1alpha1.ConditionRecordsWritable, status: isFalse, severity: Warning, remedy: "Check the account's login, PDS and rate limit"},
		{condition: v1alpha1.ConditionPowerApplied, status: isFalse, reason: v1alpha1.ReasonPowerUnsupported, severity: Warning, remedy: "Ask the host to upgrade"},
		{condition: v1alpha1.ConditionPowerApplied, status: isFalse, harmless: []string{v1alpha1.ReasonUserDataRuns, v1alpha1.ReasonSuspended, v1alpha1.ReasonBackingUp}, after: patience,
			severity: Critical, remedy: "Ask the host why the guest does not start or stop"},
		{condition: v1alpha1.ConditionReceiptCurrent, status: isFalse, severity: Warning, remedy: "Ask the host why the guest's address or host key has changed"},
		{condition: v1alpha1.ConditionPeersCurrent, status: isFalse, after: patience, severity: Warning,
			remedy: "Log in, and check that /etc/infra is writable", command: "ssh NAME"},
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
		{condition: v1alpha1.ConditionRecordValid, status: isFalse, severity: Warning, remedy: "Compare the object with its record, and correct the record", command: "record NAME"},
		{condition: v1alpha1.ConditionStatusContested, status: isTrue, severity: Warning, remedy: "Stop the other program that writes this record's status"},
		{condition: health.ConditionReconciling, reason: health.Unobserved().Reason, after: patience, severity: Critical, remedy: "Start the controllers"},
	}
	loginRules = []rule{
		{condition: v1alpha1.ConditionReachable, status: isFalse, severity: Critical, remedy: "Check your network and the account's PDS"},
		{condition: v1alpha1.ConditionAuthorized, status: isFalse, severity: Critical, remedy: loginRemedy},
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
			remedy: "An orphan can have newer data than the guest that you use. List the orphans, and adopt or release each", command: "orphans"},
	}
	executorRules = []rule{
		{condition: v1alpha1.ConditionExecutor, status: isFalse, severity: Warning,
			remedy: "If that is intended, set spec.execution to ObserveOnly. Otherwise, run the guests here", command: "takeover NAME"},
	}
	notifyRules = []rule{{condition: ConditionNotifyFailed, status: isTrue, severity: Warning, remedy: deliveryRemedy}}
	pingRules   = []rule{{condition: ConditionPingFailed, status: isTrue, severity: Warning, remedy: deliveryRemedy}}
)

// updateRules returns the rules for one condition of the delivery controller.
func updateRules(condition string) []rule {
	return []rule{
		{condition: condition, reason: v1alpha1.ReasonNotApproved, severity: Warning,
			remedy: "Review the contract and its hosts, and approve it", command: "agree NAME"},
		{condition: condition, reason: v1alpha1.ReasonAgentTooOld, severity: Critical, remedy: "Ask the host to upgrade, and then restart the guest", command: "restart NAME"},
		{condition: condition, reason: v1alpha1.ReasonSecretMissing, severity: Warning, remedy: "Create the Secret, and allow the controller to read it"},
		{condition: condition, reason: v1alpha1.ReasonConnectionFailed, severity: Critical, remedy: "Remove the cause, and the guest tries again"},
		{condition: condition, reason: v1alpha1.ReasonSecretHookFailed, severity: Critical,
			remedy: "Log in, and run the hook to see its output. It is retried until it succeeds", command: "ssh NAME"},
		{condition: condition, status: isFalse, after: time.Minute, severity: Critical,
			remedy: "Check that the guest answers and has free disk space", command: "ssh NAME"},
	}
}

const deliveryRemedy = "Check the URL and its receiver. The delivery is retried within five minutes"

const loginRemedy = "Log in again with `infra-apiserver standalone login`, or in a cluster, correct the account's Secret in the credentials namespace or run `kubectl infra login`"

// harmlessDataReasons includes FinalBackupFailed, because status.losses covers it.
var harmlessDataReasons = []string{
	v1alpha1.ReasonBackedUp, v1alpha1.ReasonNoBackupYet, v1alpha1.ReasonRestoring,
	v1alpha1.ReasonStandby, v1alpha1.ReasonFenced, v1alpha1.ReasonStopped, v1alpha1.ReasonFinalBackupFailed,
}

func (r *rule) matches(c *metav1.Condition, now time.Time) bool {
	switch {
	case c == nil || slices.Contains(r.harmless, c.Reason):
		return false
	case cmp.Or(r.status, c.Status) != c.Status || cmp.Or(r.reason, c.Reason) != c.Reason:
		return false
	}
	return r.after == 0 || now.Sub(c.LastTransitionTime.Time) >= r.after
}

// firstMatch returns the problem of the first matching rule, or nil.
func (s Subject) firstMatch(rules []rule, conditions []metav1.Condition, now time.Time) *Problem {
	for _, r := range rules {
		if c := meta.FindStatusCondition(conditions, r.condition); r.matches(c, now) {
			return &Problem{
				Subject: s, Reason: c.Reason, Severity: r.severity, Message: c.Message, Since: c.LastTransitionTime.Time,
				Remedy: r.remedy, Command: s.command(r.command),
			}
		}
	}
	return nil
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
