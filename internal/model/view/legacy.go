package view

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
func (v *Guest) legacyStatus() v1alpha1.GuestStatus {
	state, message := v.state()
	status := v1alpha1.GuestStatus{Contract: v.Progress.Name, State: state, Message: message}
	if !IsFinal(v.Progress.Phase) {
		status.EndsAt, status.Price = v.endsAt(), compute.Price(v.Current)
	}
	return status
}

// legacyMoveProblem is like MoveProblem. It knows only the first contract that the condition Moving names.
func (d *Deployment) legacyMoveProblem(name string) string {
	c := meta.FindStatusCondition(d.Status.Conditions, v1alpha1.ConditionMoving)
	if c == nil || c.Status != metav1.ConditionFalse {
		return ""
	}
	if contract, text := firstEntry(c.Message); contract == name {
		return cmp.Or(text, c.Message)
	}
	return ""
}

// Condition returns a condition of the guest if it has the given status. Without a ComputeContract,
// it uses the deployment's copy of the condition.
func (v *Guest) Condition(kind string, status metav1.ConditionStatus) *metav1.Condition {
	conditions := v.Deployment.Status.Conditions
	if v.Current != nil {
		conditions = v.Current.Status.Conditions
	}
	c := meta.FindStatusCondition(conditions, kind)
	switch {
	case c == nil || c.Status != status:
		return nil
	case v.Current != nil || len(v.Deployment.Status.Contracts) <= 1:
		return c
	}
	own := *c
	name, message := firstEntry(c.Message)
	switch {
	case name == v.Progress.Name:
		own.Message = message
	case kind == v1alpha1.ConditionGuestStopped && v.Placement.StopReason != "":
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

func (v *Guest) state() (state v1alpha1.GuestState, message string) {
	phase, wanted := v.Progress.Phase, v.Spec.State == v1alpha1.ContractRequested
	elsewhere := v.Deployment.ManagedElsewhere()
	switch {
	case v.Deployment.Meta.DeletionTimestamp != nil:
		return v1alpha1.GuestEnding, "the deployment is being deleted"
	case meta.IsStatusConditionTrue(v.Deployment.Status.Conditions, v1alpha1.ConditionOnHold):
		return v1alpha1.GuestOnHold, v.Deployment.ConditionMessage(v1alpha1.ConditionOnHold)
	case phase == v1alpha1.ContractPhaseFailed:
		return v1alpha1.GuestFailed, v.Progress.Message
	case phase == v1alpha1.ContractPhaseReleased:
		return v1alpha1.GuestEnded, v.Progress.Message
	case phase == v1alpha1.ContractPhaseReleasing:
		return v1alpha1.GuestEnding, v.Progress.Message
	case wanted && elsewhere != nil && v.Current == nil:
		return v1alpha1.GuestManagedElsewhere, elsewhere.Error()
	case phase == v1alpha1.ContractPhaseDeployed:
		return v.deployedState()
	case HasEnded(v.Deployment):
		return v1alpha1.GuestEnded, v.Progress.Message
	case !wanted:
		return v1alpha1.GuestStaged, ""
	}
	if state, message := v.dataState(); state != "" {
		return state, message
	}
	if v.Progress.Winner != "" {
		return v1alpha1.GuestStarting, ""
	}
	return v1alpha1.GuestRequesting, cmp.Or(v.Progress.Message, v.Deployment.ConditionMessage(v1alpha1.ConditionReady))
}

// deployedState returns the state of a guest whose contract is Deployed. The host's notice comes
// first, because the user must act before the announced time. Only a move precedes the notice.
func (v *Guest) deployedState() (state v1alpha1.GuestState, message string) {
	dataState, dataMessage := v.dataState()
	if dataState == v1alpha1.GuestMoving || dataState == v1alpha1.GuestMoveBlocked && v.Replacement != nil {
		return dataState, dataMessage
	}
	if c := v.Condition(v1alpha1.ConditionEnding, metav1.ConditionTrue); c != nil {
		if v.Condition(v1alpha1.ConditionGuestStopped, metav1.ConditionTrue) != nil {
			return v1alpha1.GuestEnding, "the guest is stopped, and " + c.Message
		}
		if dataState == v1alpha1.GuestMoveBlocked {
			return v1alpha1.GuestEnding, c.Message + "; " + dataMessage
		}
		return v1alpha1.GuestEnding, c.Message
	}
	if c := v.Condition(v1alpha1.ConditionGuestStopped, metav1.ConditionTrue); c != nil {
		if cmp.Or(v.Placement.StopReason, c.Reason) == v1alpha1.ReasonSuspended {
			return v1alpha1.GuestSuspended, c.Message
		}
		// Start reads the stop reason from the deployment, whose status follows the ComputeContract's.
		if v.Placement.Contract != "" && v.Placement.StopReason == "" && v.Spec.PowerState != v1alpha1.PowerStopped {
			return v1alpha1.GuestStopping, c.Message
		}
		return v1alpha1.GuestStopped, c.Message
	}
	if c := v.Condition(v1alpha1.ConditionGuestReachable, metav1.ConditionFalse); c != nil {
		return v1alpha1.GuestUnreachable, c.Message
	}
	if c := v.Condition(v1alpha1.ConditionGuestBooted, metav1.ConditionFalse); c != nil {
		return v1alpha1.GuestBootFailed, c.Message
	}
	if c := v.Condition(v1alpha1.ConditionPowerApplied, metav1.ConditionFalse); c != nil &&
		c.Reason != v1alpha1.ReasonPowerUnsupported && v.Spec.PowerState == v1alpha1.PowerStopped {
		return v1alpha1.GuestStopping, c.Message
	}
	if dataState != "" {
		return dataState, dataMessage
	}
	configured := v1alpha1.ConditionContractsConfigured
	if v.Current != nil {
		configured = v1alpha1.ConditionConfigured
	}
	if c := v.Condition(configured, metav1.ConditionFalse); c != nil {
		return v1alpha1.GuestUserDataFailed, c.Message
	}
	if v.changed() && v.Spec.Data != nil {
		return v1alpha1.GuestChanged, "the contract has changed, but the change applies only to a new guest, which receives only the declared data: " +
			"to get one, set replace: OnChange, or stage and request the contract"
	}
	if v.changed() {
		return v1alpha1.GuestChanged, "the contract has changed, but the change applies only to a new guest with a new disk: to get one, stage and request the contract"
	}
	if v.Current == nil && len(v.Deployment.Status.Contracts) > 1 {
		return v1alpha1.GuestRunning, "the state may be incomplete: see the conditions of the deployment"
	}
	return v1alpha1.GuestRunning, ""
}

// changed reports whether the contract has changed in a way that requires a new guest. With the
// reason Changed, the first part of the condition's message contains only names of contracts.
func (v *Guest) changed() bool {
	c := meta.FindStatusCondition(v.Deployment.Status.Conditions, v1alpha1.ConditionContractsCurrent)
	if c == nil || c.Reason != "Changed" {
		return false
	}
	part, _, _ := strings.Cut(c.Message, "; ")
	_, names, _ := strings.Cut(part, ": ")
	return slices.Contains(strings.Split(names, ", "), v.Progress.Name)
}

// announcedEnd matches the time in the message of the condition Ending.
var announcedEnd = regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:\d\d)`)

func (v *Guest) endsAt() *metav1.Time {
	var end *metav1.Time
	if job, ok := v.Deployment.Object.(*v1alpha1.EphemeralInfra); ok {
		end = job.Status.ExpiresAt
	}
	if c := v.Condition(v1alpha1.ConditionEnding, metav1.ConditionTrue); c != nil {
		at, err := time.Parse(time.RFC3339, announcedEnd.FindString(c.Message))
		if err == nil && (end == nil || at.Before(end.Time)) {
			end = &metav1.Time{Time: at}
		}
	}
	return end
}

// dataState returns the state of a guest whose data is being moved or restored. The state
// is empty for any other guest.
func (v *Guest) dataState() (state v1alpha1.GuestState, message string) {
	switch {
	case v.Spec.Data == nil || v.Current == nil:
		return "", ""
	case v.Deployment.MoveProblem(v.Contract) != "":
		return v1alpha1.GuestMoveBlocked, v.Deployment.MoveProblem(v.Contract)
	case v.Replacement != nil:
		return v1alpha1.GuestMoving, ""
	case v.Current.Spec.DataRole == v1alpha1.DataFenced:
		return v1alpha1.GuestMoving, "the guest's processes are stopped for a move"
	case compute.OwnsData(v.Current):
		return "", ""
	}
	if c := compute.DataFailure(v.Current.Status.Conditions, v1alpha1.ConditionRestored); c != nil {
		return v1alpha1.GuestRestoreFailed, c.Message
	}
	if !GuestExists(v.Current) {
		return "", ""
	}
	return v1alpha1.GuestRestoring, "the user data runs after the restore"
}
