package lifecycle

import (
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestUnrunnableContracts(t *testing.T) {
	decide := func(d *Deployment, found string) Decision {
		return Decide(&Observed{
			Deployment: d, Now: at(0).Time, Gate: Verdict{Allowed: true}, Listed: true,
			Found: map[string]*v1alpha1.ComputeContract{"front": contract(found)},
		})
	}
	end := func(d *Deployment) {
		d.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionRecordEnded, Status: metav1.ConditionTrue}}
	}
	for condition, block := range map[string]func(*Deployment){
		v1alpha1.ConditionReady:              end,
		v1alpha1.ConditionContractsSupported: func(d *Deployment) { d.Spec.Contracts[0].ComputeKind = "deno" },
	} {
		for _, entry := range []string{"", "infra-web-front/"} {
			d := infra(v1alpha1.ContractRequested).withEntry(entry)
			block(d)
			got := decide(d, "")
			if len(got.Actions)+len(got.Status.Requests) > 0 || !meta.IsStatusConditionFalse(got.Status.Conditions, condition) {
				t.Errorf("%s, entry %q: decision = %+v, want no request and a False condition", condition, entry, got)
			}
		}

		d := infra(v1alpha1.ContractRequested).withEntry("infra-web-front/a").withPhase(v1alpha1.ContractPhaseDeployed)
		block(d)
		d.Spec.Contracts[0].Replace, d.Spec.Contracts[0].VMName = v1alpha1.ReplaceOnChange, "changed"
		if got := decide(d, "a:Held"); len(got.Actions)+len(got.Status.Replacements) > 0 {
			t.Errorf("%s: a running guest was not left alone: %+v", condition, got)
		}
		d.Spec.Contracts[0].State = v1alpha1.ContractReleased
		if got := decide(d, "a:Held"); len(got.Actions) != 1 || got.Actions[0].Do != Release {
			t.Errorf("%s: the guest was not released: %+v", condition, got)
		}
	}

	d := infra(v1alpha1.ContractRequested)
	end(d)
	d.Kind, d.Status.ExpiresAt, d.Status.EndedAt = KindEphemeralInfra, at(-time.Hour), at(-time.Hour)
	d.Status = decide(d, "").Status
	if got := decide(d, ""); got.Changed || len(got.Actions) > 0 {
		t.Errorf("an ended record past its deadline: decision = %+v, want no change", got)
	}
}
