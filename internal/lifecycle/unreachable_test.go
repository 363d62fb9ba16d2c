package lifecycle

import (
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestReplacingAnUnreachableGuestIsOptIn(t *testing.T) {
	const kept = "Deployed; Deployed; infra-web-front/7"
	const asks = kept + "; RequestProbe"
	for name, c := range map[string]struct {
		change func(*Observed, *v1alpha1.ComputeContractStatus)
		want   string
	}{
		"opted in": {func(*Observed, *v1alpha1.ComputeContractStatus) {}, "Releasing; Releasing; !infra-web-front/7; Release"},
		"no period": {func(o *Observed, _ *v1alpha1.ComputeContractStatus) {
			o.Deployment.Spec.ReplaceUnreachableAfterSeconds = nil
		}, kept},
		"no policy":     {func(o *Observed, _ *v1alpha1.ComputeContractStatus) { o.Deployment.Spec.Contracts[0].Replace = "" }, kept},
		"too early":     {func(o *Observed, _ *v1alpha1.ComputeContractStatus) { o.Now = now.Add(-time.Second) }, kept},
		"cannot run":    {func(o *Observed, _ *v1alpha1.ComputeContractStatus) { o.Gate.Allowed = false }, kept},
		"recovered":     {func(_ *Observed, s *v1alpha1.ComputeContractStatus) { s.Conditions[0].Status = metav1.ConditionTrue }, kept},
		"not confirmed": {func(_ *Observed, s *v1alpha1.ComputeContractStatus) { s.Conditions = s.Conditions[:1] }, asks},
		"not answered": {func(o *Observed, s *v1alpha1.ComputeContractStatus) {
			o.Now, s.Conditions[1].Status = now.Add(time.Hour), metav1.ConditionUnknown
		}, kept},
		"confirmed long ago": {func(o *Observed, _ *v1alpha1.ComputeContractStatus) { o.Now = now.Add(time.Hour) }, asks},
		"confirmed too early": {func(_ *Observed, s *v1alpha1.ComputeContractStatus) {
			s.Conditions[1].LastTransitionTime = *at(-time.Second)
		}, asks},
		"confirmed before a restart of the guest": {func(o *Observed, _ *v1alpha1.ComputeContractStatus) { o.Found["front"].Generation++ }, asks},
		"emergency mode": {func(_ *Observed, s *v1alpha1.ComputeContractStatus) {
			s.Conditions[0].Type, s.Conditions[0].Reason = v1alpha1.ConditionGuestBooted, v1alpha1.ReasonEmergencyMode
		}, kept},
		"requester offline": {func(_ *Observed, s *v1alpha1.ComputeContractStatus) {
			s.Conditions = append(s.Conditions, metav1.Condition{Type: v1alpha1.ConditionRecordsWritable, Status: metav1.ConditionFalse})
		}, kept},
	} {
		d := infra(requested).withEntry("infra-web-front/7").withPhase(v1alpha1.ContractPhaseDeployed)
		d.Spec.ReplaceUnreachableAfterSeconds, d.Spec.Contracts[0].Replace = new(int32(3600)), v1alpha1.ReplaceOnFailure
		cc := contract("7:Held")
		cc.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionGuestReachable, Status: metav1.ConditionFalse, LastTransitionTime: *at(-time.Hour)}, {
			Type: v1alpha1.ConditionFailureConfirmed, Status: metav1.ConditionTrue, LastTransitionTime: *at(0),
		}}
		o := &Observed{Deployment: d, Now: now, Gate: Verdict{Allowed: true}, Found: map[string]*v1alpha1.ComputeContract{"front": cc}}
		c.change(o, &cc.Status)
		got := Decide(o)
		expect(t, name, summarize(got), c.want)
		if c.want == asks && (!meta.IsStatusConditionPresentAndEqual(got.Actions[0].Conditions, v1alpha1.ConditionFailureConfirmed, metav1.ConditionUnknown) ||
			!meta.IsStatusConditionFalse(got.Actions[0].Conditions, v1alpha1.ConditionGuestReachable)) {
			t.Errorf("%s: the conditions are %+v, want a request for a probe of an unreachable guest", name, got.Actions[0].Conditions)
		}
		if name == "too early" && got.RequeueAt.IsZero() {
			t.Error("the deployment is not requeued for the replacement")
		}
	}
}
