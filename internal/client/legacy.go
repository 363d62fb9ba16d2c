package client

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// The controllers of earlier releases write no status.states. This file derives the same facts from
// their conditions. No other file reads a message.

// legacyStatus derives a contract's entry in status.states.
func (v *guestView) legacyStatus() v1alpha1.GuestStatus {
	shown, message := v.state()
	status := v1alpha1.GuestStatus{Contract: v.status.Name, State: v1alpha1.GuestState(shown), Message: message}
	for state, words := range stateWords {
		if words == shown {
			status.State = state
		}
	}
	if !isFinal(v.status.Phase) {
		status.EndsAt, status.Price = v.endsAt(), compute.Price(v.cc)
	}
	return status
}

// legacyRequest derives the reason and the message for the only contract of a deployment, while it has no guest.
func legacyRequest(d *Deployment) *v1alpha1.GuestStatus {
	_, obstacle, _ := strings.Cut(conditionMessage(d, v1alpha1.ConditionReady), GuestContract+" (")
	status := &v1alpha1.GuestStatus{Message: strings.TrimSuffix(obstacle, ")")}
	if strings.HasPrefix(obstacle, "no bidders are allowed") {
		status.Reason = v1alpha1.ReasonNobodyAsked
	}
	return status
}

// legacyMoveProblem is like moveProblem. It knows only the first contract that the condition Moving names.
func (g DeclaredGuest) legacyMoveProblem() string {
	c := meta.FindStatusCondition(g.Deployment.Status.Conditions, v1alpha1.ConditionMoving)
	if c == nil || c.Status != metav1.ConditionFalse {
		return ""
	}
	if contract, text := firstEntry(c.Message); contract == g.Contract {
		return cmp.Or(text, c.Message)
	}
	return ""
}

// legacyNoOffering derives status.attempt.noOffering for a request with one bidder.
func legacyNoOffering(cc *v1alpha1.ComputeContract, bidderFound *metav1.Condition) bool {
	return len(cc.Spec.BidderDIDs) == 1 && strings.HasSuffix(bidderFound.Message, "it has no offering")
}

// legacyMissingFrom derives status.data.missingFrom from a condition with the reason BackupNotFound.
func legacyMissingFrom(cc *v1alpha1.ComputeContract, notFound *metav1.Condition) string {
	if strings.Contains(notFound.Message, cc.Spec.Data.From) {
		return cc.Spec.Data.From
	}
	return ""
}

// condition returns a condition of the guest if it has the given status. Without a ComputeContract,
// it uses the deployment's copy of the condition.
func (v *guestView) condition(kind string, status metav1.ConditionStatus) *metav1.Condition {
	conditions := v.d.Status.Conditions
	if v.cc != nil {
		conditions = v.cc.Status.Conditions
	}
	c := meta.FindStatusCondition(conditions, kind)
	switch {
	case c == nil || c.Status != status:
		return nil
	case v.cc != nil || len(v.d.Status.Contracts) <= 1:
		return c
	}
	own := *c
	name, message := firstEntry(c.Message)
	switch {
	case name == v.status.Name:
		own.Message = message
	case kind == v1alpha1.ConditionGuestStopped && v.guest.StopReason != "":
		own.Message = ""
	default:
		return nil
	}
	return &own
}

// firstEntry returns the first contract in a message of the form "a (text), b (text)", and that
// contract's text. The later entries are unreliable, because a host's text can imitate them.
func firstEntry(joined string) (contract, text string) {
	entry, _, _ := strings.Cut(strings.TrimPrefix(joined, "the user data was not applied: "), "), ")
	names, text, _ := strings.Cut(entry, " (")
	contract, _, several := strings.Cut(names, ", ")
	if several {
		return contract, ""
	}
	return contract, strings.TrimSuffix(text, ")")
}

func (v *guestView) state() (state GuestState, message string) {
	phase, wanted := v.status.Phase, v.contract.State == v1alpha1.ContractRequested
	elsewhere := v.d.managedElsewhere()
	switch {
	case v.d.Meta.DeletionTimestamp != nil:
		return StateEnding, "the deployment is being deleted"
	case meta.IsStatusConditionTrue(v.d.Status.Conditions, v1alpha1.ConditionOnHold):
		return StateOnHold, conditionMessage(v.d, v1alpha1.ConditionOnHold)
	case phase == v1alpha1.ContractPhaseFailed:
		return StateFailed, v.status.Message
	case phase == v1alpha1.ContractPhaseReleased:
		return StateEnded, v.status.Message
	case phase == v1alpha1.ContractPhaseReleasing:
		return StateEnding, v.status.Message
	case wanted && elsewhere != nil && v.cc == nil:
		return StateElsewhere, elsewhere.Error()
	case phase == v1alpha1.ContractPhaseDeployed:
		return v.deployedState()
	case HasEnded(v.d):
		return StateEnded, v.status.Message
	case !wanted:
		return StateStaged, ""
	}
	if state, message := v.dataState(); state != "" {
		return state, message
	}
	if v.status.Winner != "" {
		return StateStarting, ""
	}
	return StateRequesting, cmp.Or(v.status.Message, conditionMessage(v.d, v1alpha1.ConditionReady))
}

// deployedState returns the state of a guest whose contract is Deployed. The host's notice comes
// first, because the user must act before the announced time. Only a move precedes the notice.
func (v *guestView) deployedState() (state GuestState, message string) {
	dataState, dataMessage := v.dataState()
	if dataState == StateMoving || dataState == StateMoveBlocked && v.next != nil {
		return dataState, dataMessage
	}
	if c := v.condition(v1alpha1.ConditionEnding, metav1.ConditionTrue); c != nil {
		if v.condition(v1alpha1.ConditionGuestStopped, metav1.ConditionTrue) != nil {
			return StateEnding, "the guest is stopped, and " + c.Message
		}
		if dataState == StateMoveBlocked {
			return StateEnding, c.Message + "; " + dataMessage
		}
		return StateEnding, c.Message
	}
	if c := v.condition(v1alpha1.ConditionGuestStopped, metav1.ConditionTrue); c != nil {
		if cmp.Or(v.guest.StopReason, c.Reason) == v1alpha1.ReasonSuspended {
			return StateSuspended, c.Message
		}
		// Start reads the stop reason from the deployment, whose status follows the ComputeContract's.
		if v.guest.Contract != "" && v.guest.StopReason == "" && v.contract.PowerState != v1alpha1.PowerStopped {
			return StateStopping, c.Message
		}
		return StateStopped, c.Message
	}
	if c := v.condition(v1alpha1.ConditionGuestReachable, metav1.ConditionFalse); c != nil {
		return StateUnreachable, c.Message
	}
	if c := v.condition(v1alpha1.ConditionGuestBooted, metav1.ConditionFalse); c != nil {
		return StateBootFailed, c.Message
	}
	if c := v.condition(v1alpha1.ConditionPowerApplied, metav1.ConditionFalse); c != nil &&
		c.Reason != v1alpha1.ReasonPowerUnsupported && v.contract.PowerState == v1alpha1.PowerStopped {
		return StateStopping, c.Message
	}
	if dataState != "" {
		return dataState, dataMessage
	}
	configured := v1alpha1.ConditionContractsConfigured
	if v.cc != nil {
		configured = v1alpha1.ConditionConfigured
	}
	if c := v.condition(configured, metav1.ConditionFalse); c != nil {
		return StateUserDataFailed, c.Message
	}
	if v.changed() && v.contract.Data != nil {
		return StateChanged, "the contract has changed, but the change applies only to a new guest, which receives only the declared data: " +
			"to get one, set replace: OnChange, or stage and request the contract"
	}
	if v.changed() {
		return StateChanged, "the contract has changed, but the change applies only to a new guest with a new disk: to get one, stage and request the contract"
	}
	if v.cc == nil && len(v.d.Status.Contracts) > 1 {
		return StateRunning, "the state may be incomplete: see the conditions of the deployment"
	}
	return StateRunning, ""
}

// changed reports whether the contract has changed in a way that requires a new guest. With the
// reason Changed, the first part of the condition's message contains only names of contracts.
func (v *guestView) changed() bool {
	c := meta.FindStatusCondition(v.d.Status.Conditions, v1alpha1.ConditionContractsCurrent)
	if c == nil || c.Reason != "Changed" {
		return false
	}
	part, _, _ := strings.Cut(c.Message, "; ")
	_, names, _ := strings.Cut(part, ": ")
	return slices.Contains(strings.Split(names, ", "), v.status.Name)
}

// announcedEnd matches the time in the message of the condition Ending.
var announcedEnd = regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:\d\d)`)

func (v *guestView) endsAt() *metav1.Time {
	var end *metav1.Time
	if job, ok := v.d.Object.(*v1alpha1.EphemeralInfra); ok {
		end = job.Status.ExpiresAt
	}
	if c := v.condition(v1alpha1.ConditionEnding, metav1.ConditionTrue); c != nil {
		at, err := time.Parse(time.RFC3339, announcedEnd.FindString(c.Message))
		if err == nil && (end == nil || at.Before(end.Time)) {
			end = &metav1.Time{Time: at}
		}
	}
	return end
}

// dataState returns the state of a guest whose data is being moved or restored. The state
// is empty for any other guest.
func (v *guestView) dataState() (state GuestState, message string) {
	switch {
	case v.contract.Data == nil || v.cc == nil:
		return "", ""
	case v.pair().moveProblem() != "":
		return StateMoveBlocked, v.pair().moveProblem()
	case v.next != nil:
		progress, err := handoverOf(v.pair())
		switch {
		case err != nil:
			return StateMoveBlocked, err.Error()
		case progress.blocked:
			return StateMoveBlocked, progress.Obstacle
		}
		return StateMoving, cmp.Or(progress.Obstacle, progress.Step)
	case v.cc.Spec.DataRole == v1alpha1.DataFenced:
		return StateMoving, "the guest's processes are stopped for a move"
	case compute.OwnsData(v.cc):
		return "", ""
	}
	if c := compute.DataFailure(v.cc.Status.Conditions, v1alpha1.ConditionRestored); c != nil {
		return StateRestoreFailed, c.Message
	}
	if !guestExists(v.cc) {
		return "", ""
	}
	return StateRestoring, "the user data runs after the restore"
}
