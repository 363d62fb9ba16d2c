package lifecycle

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// shownNames is how many contracts a condition's message names.
const shownNames = 5

const messageExpired = "the record had already expired when it was first seen, so the deployment does not run"

// condition builds a condition. Pass 0 as the generation if the condition does not depend on the
// spec.
func condition(kind string, is bool, reason, message string, generation int64, now time.Time) metav1.Condition {
	status := metav1.ConditionFalse
	if is {
		status = metav1.ConditionTrue
	}
	return metav1.Condition{
		Type: kind, Status: status, Reason: reason, Message: message,
		ObservedGeneration: generation, LastTransitionTime: metav1.NewTime(now).Rfc3339Copy(),
	}
}

// conditions returns the deployment's next conditions. It preserves the conditions that the storage
// layer owns.
func (o *Observed) conditions(m mode, results []result, next *Decision) []metav1.Condition {
	out := slices.Clone(next.Status.Conditions)
	set := func(kind string, is bool, reason, message string) {
		meta.SetStatusCondition(&out, condition(kind, is, reason, message, o.Deployment.Generation, o.Now))
	}
	requested := slices.ContainsFunc(results, func(r result) bool { return r.entry != nil })
	switch reason, message := outdated(results); {
	case reason != "":
		set(v1alpha1.ConditionContractsCurrent, false, reason, message)
	case requested:
		set(v1alpha1.ConditionContractsCurrent, true, "AsRequested", "")
	default:
		meta.RemoveStatusCondition(&out, v1alpha1.ConditionContractsCurrent)
	}
	o.setConfigured(&out, set, m, results)
	switch blocked := namesOf(results, func(r result) bool { return r.blocked }); {
	case blocked != "":
		set(v1alpha1.ConditionExecuting, false, o.Gate.Reason, fmt.Sprintf("%s; waiting: %s", o.Gate.Message, blocked))
	case requested:
		set(v1alpha1.ConditionExecuting, true, "Allowed", "")
	default:
		meta.RemoveStatusCondition(&out, v1alpha1.ConditionExecuting)
	}
	o.setSecretsAgreed(&out, set, results)
	o.setDataConditions(&out, results, next.Status.Data)
	mirrorGuestConditions(&out, set, results)
	setPowerApplied(&out, set, results)
	o.admittedCondition(&out, set, results, next)
	workspaceCondition(o.Workspace, &out, "the deployment is kept, but no new guests are requested", set)
	return out
}

// userDataFailure explains why the user data of a contract's newest guest has failed, or returns "".
func (r result) userDataFailure() string {
	switch {
	case r.stale && r.replaced && r.replacement != nil && r.replacementFailure != "":
		return configurationFailure(r.replacement)
	case r.stale && r.replaced, r.configured != metav1.ConditionFalse:
		return ""
	}
	return r.missing
}

// setConfigured reports whether the guests of the current spec have applied their user data. If none has user data,
// the condition waits only until they are deployed.
func (o *Observed) setConfigured(out *[]metav1.Condition, set func(kind string, is bool, reason, message string), m mode, results []result) {
	hasUserData := slices.ContainsFunc(o.Deployment.Spec.Contracts, func(c v1alpha1.Contract) bool { return c.UserData != "" && m.want(&c) == wantRequested })
	var applied, awaited bool
	for _, r := range results {
		switch c := o.Deployment.contract(r.name); {
		case c == nil || m.want(c) != wantRequested:
		case r.stale:
			awaited = true
		case hasUserData && c.UserData == "":
		case hasUserData && r.configured == metav1.ConditionTrue, !hasUserData && r.phase() == v1alpha1.ContractPhaseDeployed:
			applied = true
		case !o.over(m, r):
			awaited = true
		}
	}
	switch failed := explained(results, func(r result) bool { return r.userDataFailure() != "" }, result.userDataFailure); {
	case len(failed) > 0:
		set(v1alpha1.ConditionContractsConfigured, false, "Failed", "the user data was not applied: "+joinNames(failed))
	case applied && !awaited:
		partly := explained(results, func(r result) bool { return r.ignored != "" }, func(r result) string { return r.ignored })
		set(v1alpha1.ConditionContractsConfigured, true, "Applied", joinNames(partly))
	default:
		meta.RemoveStatusCondition(out, v1alpha1.ConditionContractsConfigured)
	}
}

// setSecretsAgreed reports the contracts that wait for `kubectl infra agree`.
func (o *Observed) setSecretsAgreed(out *[]metav1.Condition, set func(kind string, is bool, reason, message string), results []result) {
	d, what := o.Deployment, "Secrets"
	backups := func(r result) bool { return (r.withheld || r.current != nil) && d.backupsWithheld(r.name) }
	if slices.ContainsFunc(results, backups) {
		what = "Secrets or backups"
	}
	connections := func(r result) bool { return (r.withheld || r.current != nil) && d.connectionsWithheld(r.name) }
	if slices.ContainsFunc(results, connections) {
		what += " or connections"
	}
	secret := func(r result) bool { return (r.withheld || r.current != nil) && d.secretWithheld(r.name) }
	withheld := namesOf(results, func(r result) bool { return secret(r) || backups(r) || connections(r) })
	if withheld == "" {
		meta.RemoveStatusCondition(out, v1alpha1.ConditionSecretsAgreed)
		return
	}
	set(v1alpha1.ConditionSecretsAgreed, false, v1alpha1.ReasonRecordChanged,
		"these contracts changed in the record after the recipients of their "+what+" were approved: "+withheld+"; review them, then apply the spec that you want or run `kubectl infra agree`")
}

// outdated describes the contracts that changed after they were requested. The reason is empty if
// there are none.
func outdated(results []result) (reason, message string) {
	var messages []string
	for _, of := range []struct {
		reason, follows string
		is              func(result) bool
	}{
		{"Changed", "; stage and request them again to apply the changes, which gives them new, empty disks", func(r result) bool { return !r.replaced && compute.Role(r.current) == "" }},
		{"Changed", "; set replace to OnChange, or stage and request them again, to apply the changes. Only their data reaches the new guests", func(r result) bool { return !r.replaced && compute.Role(r.current) != "" }},
		{v1alpha1.ReasonReplacementFailed, "; the new guest failed, so the old guest is kept. The replacement is retried 10 minutes after the last request, or when the contract changes", func(r result) bool { return r.replaced && r.replacementFailure != "" }},
		{v1alpha1.ReasonReplacing, "; the old guest is deleted when the new one is ready", func(r result) bool { return r.replaced && r.replacementFailure == "" && r.move == nil }},
		{v1alpha1.ReasonReplacing, "; see condition Moving", func(r result) bool { return r.replaced && r.replacementFailure == "" && r.move != nil }},
	} {
		names := explained(results, func(r result) bool { return r.stale && of.is(r) }, func(r result) string { return r.replacementFailure })
		if len(names) == 0 {
			continue
		}
		if reason == "" {
			reason = of.reason
		}
		messages = append(messages, "these contracts changed after they were requested: "+joinNames(names)+of.follows)
	}
	return reason, strings.Join(messages, ". ")
}

// renewed reports whether a contract will be requested again automatically.
func (o *Observed) renewed(r result) bool {
	return renews(o.Deployment.contract(r.name), r.status.Phase) && r.doubt == ""
}

// over reports whether a contract is still requested but has reached a terminal phase.
func (o *Observed) over(m mode, r result) bool {
	return r.status != nil && m.want(o.Deployment.contract(r.name)) == wantRequested && terminal(r.status.Phase)
}

func (o *Observed) asAsked(m mode, r result) bool {
	phase := r.phase()
	want := m.want(o.Deployment.contract(r.name))
	if want != wantRequested && r.replacementEntry != nil {
		return false
	}
	switch want {
	case wantStaged:
		return phase == v1alpha1.ContractPhaseStaged
	case wantRequested:
		// The contracts of an EphemeralInfra are expected to finish.
		return phase == v1alpha1.ContractPhaseDeployed || phase == v1alpha1.ContractPhaseReleased && o.Deployment.Kind == KindEphemeralInfra
	case wantReleased:
		return terminal(phase) // A failed contract has no guest either.
	}
	return r.entry == nil
}

// namesOf joins the names of the matching contracts. It returns "" if none match.
func namesOf(results []result, so func(result) bool) string {
	var names []string
	for _, r := range results {
		if so(r) {
			names = append(names, r.name)
		}
	}
	return joinNames(names)
}

// why returns the reason that a contract is not in its desired phase, or "" if the
// reason is unknown.
func (r result) why() string {
	if r.missing == "" && r.status != nil {
		return cmp.Or(r.waitsFor(), r.status.Message)
	}
	return r.missing
}

// explained returns the names of the matching contracts, each with its reason if one is known.
func explained(results []result, so func(result) bool, known func(result) string) []string {
	var out []string
	for _, r := range results {
		if so(r) {
			out = append(out, named(r.name, known(r)))
		}
	}
	return out
}

// named returns a contract's name with the start of a reason, which may be empty.
func named(contract, why string) string {
	if why == "" {
		return contract
	}
	return contract + " (" + printable.Truncate(why, shownWhy) + ")"
}

// shownWhy limits the length of each contract's reason in a message, in bytes.
const shownWhy = 300

// joinNames joins the first few names and appends the number of the others.
func joinNames(names []string) string {
	if n := len(names) - shownNames; n > 0 {
		names = append(names[:shownNames], fmt.Sprintf("and %d more", n))
	}
	return strings.Join(names, ", ")
}
