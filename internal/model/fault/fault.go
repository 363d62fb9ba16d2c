// Package fault judges a guest by the conditions of its ComputeContract. The table [Rules] decides what each
// condition means for Ready, Reconciling and Stalled, for the guest's state, and for the list of problems. The table
// [Causes] does the same for the causes in status.states.
package fault

import (
	"cmp"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Severity tells how urgent a problem is.
type Severity string

const (
	// Critical means that a service is down, or that data is lost or about to be lost.
	Critical Severity = "critical"
	// Warning means that the services still work.
	Warning Severity = "warning"
)

// When selects a condition.
type When struct {
	Condition string
	// Status and Reason restrict the selection, unless they are empty.
	Status metav1.ConditionStatus
	Reason string
	// Except lists reasons that are not selected.
	Except []string
}

// Find returns the selected condition, or nil.
func (w *When) Find(conditions []metav1.Condition) *metav1.Condition {
	c := meta.FindStatusCondition(conditions, w.Condition)
	if c == nil || slices.Contains(w.Except, c.Reason) || cmp.Or(w.Status, c.Status) != c.Status || cmp.Or(w.Reason, c.Reason) != c.Reason {
		return nil
	}
	return c
}

// Problem says how a condition appears in the list of problems.
type Problem struct {
	// After is how long the condition must have lasted. If For is set, the problem ends that long after the
	// condition's transition.
	After, For time.Duration
	Severity   Severity
	// Command has the arguments of `kubectl infra`, in which NAME stands for the object. It is optional.
	Remedy, Command string
	// Replaces is true if only a new guest ends the problem. The remedy then also says how to get one.
	Replaces bool
	// WithoutData replaces the remedy for a guest that has no data paths, with `ssh NAME` as its command.
	WithoutData string
	// Names lists the problem's usual names for the reference, unless the rule selects one reason.
	Names string
}

// Group contains the problems of which the first hides the others, because they are usually its consequences.
type Group string

// These are the groups. Each condition of a delivery or of the agent's report is also a group of its own.
const (
	Offline  Group = "offline"
	Service  Group = "service"
	Data     Group = "data"
	Contract Group = "contract"
	// Outage applies in every phase of a contract, and hides no other problem.
	Outage Group = "outage"
)

// Rule is a row of the table. An empty field means that the condition has no such effect.
type Rule struct {
	When
	// Owner is the controller that writes the condition.
	Owner string

	// Unready makes the deployment's Ready False. It does the same for the ComputeContract, unless DeploymentOnly is true.
	Unready, DeploymentOnly bool
	// Health is model.ConditionReconciling or model.ConditionStalled. If Final is true, only a new guest ends
	// the fault, so it decides the health regardless of its priority.
	Health string
	Final  bool
	// State is the state of the guest.
	State v1alpha1.GuestState
	// Down is true if the fault concerns the whole guest. It then hides the progress of a move.
	Down bool
	// Reasons lists the reasons that a deployment repeats. Any other reason becomes the first one, because
	// another fulfiller may use any reason.
	Reasons []string
	// Copied makes the deployment have the condition with this status, for as long as one of its guests does. It lists the
	// reasons in the same way as Reasons, regardless of those that the rule selects.
	Copied []string

	Group Group
	Problem
}

// Finding is a rule with the condition that it has selected.
type Finding struct {
	*Rule
	Found *metav1.Condition
}

// KnownReason returns the reason for the deployment's conditions.
func (f *Finding) KnownReason() string {
	if len(f.Reasons) == 0 || slices.Contains(f.Reasons, f.Found.Reason) {
		return f.Found.Reason
	}
	return f.Reasons[0]
}

// Verdict returns the health that the finding causes.
func (f *Finding) Verdict() model.Health {
	return model.Health{Type: f.Health, Reason: f.KnownReason(), Message: Explain(f.KnownReason(), f.Found.Message)}
}

// Verdict has the finding that decides each aspect of a guest. A field is nil if nothing is wrong in that aspect.
type Verdict struct{ ContractReady, DeploymentReady, Health, State *Finding }

// Judge applies the table to the conditions of a Held guest.
func Judge(conditions []metav1.Condition, stopRequested bool) (v Verdict) {
	for i := range Rules {
		r := &Rules[i]
		found := r.Find(conditions)
		if found == nil {
			continue
		}
		f := &Finding{r, found}
		if r.State != "" {
			v.State = cmp.Or(v.State, f)
		}
		if stopRequested && r.Condition == v1alpha1.ConditionGuestStopped {
			continue
		}
		if r.Health != "" && (v.Health == nil || r.Final) {
			v.Health = f
		}
		if r.Unready {
			v.DeploymentReady = cmp.Or(v.DeploymentReady, f)
		}
		if r.Unready && !r.DeploymentOnly {
			v.ContractReady = cmp.Or(v.ContractReady, f)
		}
	}
	return v
}

// CanBeProblem reports whether a condition is a problem, or becomes one if it lasts.
func CanBeProblem(c metav1.Condition) bool {
	return slices.ContainsFunc(Rules, func(r Rule) bool { return r.Group != "" && r.Find([]metav1.Condition{c}) != nil })
}

// ConditionOf returns the condition and the status that cause a state, or nil.
func ConditionOf(state v1alpha1.GuestState) *When {
	for i := range Rules {
		if state != "" && Rules[i].State == state {
			return &Rules[i].When
		}
	}
	return nil
}

// WithoutData returns the remedy that the rules of a condition have for a guest without data paths, or "".
func WithoutData(condition string) string {
	if i := slices.IndexFunc(Rules, func(r Rule) bool { return r.Condition == condition }); i >= 0 {
		return Rules[i].WithoutData
	}
	return ""
}

// With returns a copy of the conditions in which one type is replaced. If c is nil, that type is absent.
func With(conditions []metav1.Condition, kind string, c *metav1.Condition) []metav1.Condition {
	conditions = slices.DeleteFunc(slices.Clone(conditions), func(old metav1.Condition) bool { return old.Type == kind })
	if c != nil {
		conditions = append(conditions, *c)
		conditions[len(conditions)-1].Type = kind
	}
	return conditions
}
