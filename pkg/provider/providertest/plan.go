package providertest

import (
	"fmt"
	"reflect"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/validation"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// plans has the most guests planned that the API admits. Every controller comes to the same plan,
// which has those guests and no others, and nothing is changed on the way.
func (s *suite) plans() {
	d := s.deployment(func(d *provider.Deployment) {
		workload := d.Spec.Workloads[0]
		workload.Replicas, d.Spec.Workloads = ptr.To[int32](validation.MaxGuests/validation.MaxWorkloads), nil
		for i := range validation.MaxWorkloads {
			workload.Name = fmt.Sprint("w", i)
			d.Spec.Workloads = append(d.Spec.Workloads, workload)
		}
	})
	spec, fingerprints := d.Spec.DeepCopy(), sets.New[string]()
	for range 2 {
		p := s.Provider()
		plan, err := p.Plan(d)
		s.must(err)
		names := sets.New[string]()
		for i := range plan.Guests {
			names.Insert(plan.Guests[i].Name)
		}
		if len(plan.Guests) != validation.MaxGuests || len(names) != validation.MaxGuests {
			s.Errorf("%d guests of %d names, want %d", len(plan.Guests), len(names), validation.MaxGuests)
		}
		fingerprint, err := provider.Fingerprint(plan)
		s.must(err)
		fingerprints.Insert(fingerprint)
		if l := s.observe(p, d.Ref).Ledger; l != nil {
			s.Errorf("planning has left a ledger: %+v", l)
		}
		d.Generation++ // as with a change that is nothing to the guests
	}
	if len(fingerprints) != 1 {
		s.Errorf("one spec has several plans: %v", sets.List(fingerprints))
	}
	if !reflect.DeepEqual(d.Spec, spec) {
		s.Error("planning has changed the spec")
	}
}
