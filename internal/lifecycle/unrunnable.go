package lifecycle

import (
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const messageRecordEnded = "the record marks this deployment as ended"

func (d *Deployment) recordEnded() bool {
	return meta.IsStatusConditionTrue(d.Status.Conditions, v1alpha1.ConditionRecordEnded)
}

func supported(c *v1alpha1.Contract) bool {
	return c.ComputeKind == "" || c.ComputeKind == v1alpha1.ComputeKindVM
}

// unrunnable returns why a contract must not get a new guest, or "" if it may. An existing guest
// is not affected.
func (d *Deployment) unrunnable(contract string) string {
	if d.recordEnded() {
		return "not requested: " + messageRecordEnded
	}
	if c := d.contract(contract); c != nil && !supported(c) {
		return fmt.Sprintf("not requested: computeKind %q is not supported", c.ComputeKind)
	}
	return ""
}

// shownOnly reports whether the deployment's record reports that it has ended, and this
// installation tracks no guests for it.
func (d *Deployment) shownOnly() bool {
	return d.recordEnded() && d.DeletionTimestamp == nil && len(d.Status.Requests)+len(d.Status.Replacements) == 0
}

// decideEnded keeps the status that the server read from the record. It ignores the deadline,
// because enforcing the deadline would delete the record. The record's author is keeping it as
// history.
func (o *Observed) decideEnded() Decision {
	d := o.Deployment
	status := d.Status
	status.ObservedGeneration, status.Conditions = d.Generation, slices.Clone(status.Conditions)
	results := o.displayedResults()
	o.storeOutcome(&status, results)
	v := o.outcome(&status, results)
	if v.Type == "" && status.EndReason == "" { // Only a job's record tells whether it ran to its end.
		v = model.Stalled(v1alpha1.ReasonRecordEnded, meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionRecordEnded).Message)
	}
	meta.SetStatusCondition(&status.Conditions,
		condition(v1alpha1.ConditionReady, v.Type == "", v1alpha1.ReasonRecordEnded, messageRecordEnded, d.Generation, o.Now))
	model.SetHealth(&status.Conditions, v, d.Generation, o.Now)
	for _, obsolete := range []string{v1alpha1.ConditionExecuting, v1alpha1.ConditionContractsSupported} {
		meta.RemoveStatusCondition(&status.Conditions, obsolete)
	}
	out := Decision{Status: status, mode: modeEnding, whole: &v, results: results}
	o.reportStates(&out)
	out.Changed = !equality.Semantic.DeepEqual(out.Status, d.Status)
	return out
}

// setContractsSupported reports requested contracts that have an unsupported computeKind.
func (o *Observed) setContractsSupported(conditions *[]metav1.Condition, m mode) {
	d := o.Deployment
	var names []string
	for i := range d.Spec.Contracts {
		if c := &d.Spec.Contracts[i]; !supported(c) && m.want(c) == wantRequested {
			names = append(names, fmt.Sprintf("%s (%q)", c.Name, c.ComputeKind))
		}
	}
	if len(names) == 0 {
		meta.RemoveStatusCondition(conditions, v1alpha1.ConditionContractsSupported)
		return
	}
	message := "no guest is requested for " + joinNames(names) + ": set computeKind to vm, or use software that supports that kind"
	meta.SetStatusCondition(conditions,
		condition(v1alpha1.ConditionContractsSupported, false, v1alpha1.ReasonUnsupportedComputeKind, message, d.Generation, o.Now))
}

// runnable reports whether the contract is requested and this installation can run it.
func (s step) runnable() bool {
	return s.want == wantRequested && s.Deployment.unrunnable(s.name) == ""
}
