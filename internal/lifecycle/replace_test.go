package lifecycle

import (
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// A failed contract with a replace policy is requested again, at most once every ten minutes. Other
// failed contracts stay Failed.
func TestReplace(t *testing.T) {
	failed := func(d *Deployment) *Deployment {
		return d.withEntry("infra-web-front/7").withPhase(v1alpha1.ContractPhaseFailed)
	}
	replaced := func(state v1alpha1.ContractState) *Deployment {
		d := failed(infra(state))
		d.Spec.Contracts[0].Replace = v1alpha1.ReplaceOnFailure
		return d
	}
	never := failed(infra(requested))
	never.Spec.Contracts[0].Replace = v1alpha1.ReplaceNever
	for name, c := range map[string]struct {
		d     *Deployment
		since time.Duration
		cc    string
		want  string
	}{
		"never":           {never, time.Hour, "7:Failed", "Degraded; Failed; infra-web-front/7"},
		"absent":          {failed(infra(requested)), time.Hour, "7:Failed", "Degraded; Failed; infra-web-front/7"},
		"released":        {replaced(v1alpha1.ContractReleased), time.Hour, "7:Failed", "Degraded; Failed; infra-web-front/7"},
		"a moment ago":    {replaced(requested), time.Minute, "7:Failed", "Degraded; Failed; infra-web-front/7"},
		"seen as it was":  {replaced(requested), time.Minute, "7:Requesting", "Degraded; Failed; infra-web-front/7"},
		"on failure":      {replaced(requested), replaceAfter, "7:Failed", "Releasing; Releasing; !infra-web-front/7; Delete"},
		"already deleted": {replaced(requested), 0, "", "Deploying; Requesting; infra-web-front/"},
	} {
		cc := contract(c.cc)
		if cc != nil {
			cc.Status.RequestedAt = at(-c.since)
		}
		o := &Observed{Deployment: c.d, Now: now, Gate: Verdict{Allowed: true}, Found: map[string]*v1alpha1.ComputeContract{}}
		for _, q := range Lookups(c.d, o.Gate) {
			o.Found[q.Contract] = cc
		}
		got := Decide(o)
		expect(t, name, summarize(got), c.want)
		ready := meta.FindStatusCondition(got.Status.Conditions, v1alpha1.ConditionReady)
		if waits := name == "a moment ago" || name == "seen as it was"; waits == got.RequeueAt.IsZero() || waits != strings.Contains(ready.Message, "requested again within 10 minutes") {
			t.Errorf("%s: requeued at %s with message %q, want a requeue and a notice only while the replacement waits", name, got.RequeueAt, ready.Message)
		}
	}
}

// The ten-minute limit also applies if a controller marks a ComputeContract as Failed without ever
// setting requestedAt.
func TestReplaceUnclaimedContract(t *testing.T) {
	for since, want := range map[time.Duration]string{
		time.Minute:  "Degraded; Failed; infra-web-front/7",
		replaceAfter: "Releasing; Releasing; !infra-web-front/7; Delete",
	} {
		d := infra(requested).withEntry("infra-web-front/7").withPhase(v1alpha1.ContractPhaseFailed)
		d.Spec.Contracts[0].Replace = v1alpha1.ReplaceOnFailure
		cc := contract("7:Failed")
		cc.CreationTimestamp = *at(-since)
		o := &Observed{Deployment: d, Now: now, Gate: Verdict{Allowed: true}, Found: map[string]*v1alpha1.ComputeContract{"front": cc}}
		expect(t, since.String(), summarize(Decide(o)), want)
	}
}

// An EphemeralInfra is not complete if its failed contract has a replace policy.
func TestReplaceInAnEphemeralInfra(t *testing.T) {
	for policy, want := range map[v1alpha1.ReplacePolicy]bool{"": true, v1alpha1.ReplaceOnFailure: false} {
		d := infra(requested).withEntry("infra-web-front/7").withPhase(v1alpha1.ContractPhaseFailed)
		d.Kind, d.Spec.Contracts[0].Replace = KindEphemeralInfra, policy
		cc := contract("7:Failed")
		cc.OwnerReferences[0].Kind, cc.Status.RequestedAt = KindEphemeralInfra, at(-time.Minute)
		o := &Observed{Deployment: d, Now: now, Gate: Verdict{Allowed: true}, Found: map[string]*v1alpha1.ComputeContract{}}
		for _, q := range Lookups(d, o.Gate) {
			o.Found[q.Contract] = cc
		}
		if got := Decide(o).Status.EndedAt != nil; got != want {
			t.Errorf("replace %q: ended = %t, want %t", policy, got, want)
		}
	}
}
