package tenantquota

import (
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting"
)

// resources that a quota can bound, as its fields are called.
var resources = []string{"guests", "cpu", "memory", "storage"}

// amounts by resource; nil: none is given.
func amounts(r *hosting.TenantResources) map[string]*resource.Quantity {
	out := map[string]*resource.Quantity{"cpu": r.CPU, "memory": r.Memory, "storage": r.Storage}
	if r.Guests != nil {
		out["guests"] = resource.NewQuantity(int64(*r.Guests), resource.DecimalSI)
	}
	return out
}

// resourceUsage is what guests take of a resource.
type resourceUsage struct {
	amount resource.Quantity
	// unstated is how many of them have no stated size, and count as if they took nothing.
	unstated int64
}

// resourceUsages of a number of guests, by resource.
type resourceUsages map[string]resourceUsage

func (s resourceUsages) add(name string, size *resource.Quantity, guests int64) {
	sum := s[name]
	if size == nil {
		sum.unstated += guests
	} else {
		all := size.DeepCopy()
		all.Mul(guests)
		sum.amount.Add(all)
	}
	s[name] = sum
}

// addDeployment adds what a deployment takes.
func (s resourceUsages) addDeployment(d *hosting.ManagedDeployment) {
	for i := range d.Spec.Workloads {
		w := &d.Spec.Workloads[i]
		guests := int64(ptr.Deref(w.Replicas, 1))
		s.add("guests", resource.NewQuantity(1, resource.DecimalSI), guests)
		cpu := w.CPU
		if cpu != nil && d.Spec.Provider == "qemu" { // a machine gets whole cores
			cpu = resource.NewQuantity(cpu.Value(), resource.DecimalSI)
		}
		s.add("cpu", cpu, guests)
		s.add("memory", w.Memory, guests)
		s.add("storage", w.Storage, guests)
	}
}

func sharesOf(d *hosting.ManagedDeployment) resourceUsages {
	s := resourceUsages{}
	s.addDeployment(d)
	return s
}

// grows tells whether more is taken of the resource than was.
func (s resourceUsages) grows(was resourceUsages, name string) bool {
	now, before := s[name], was[name]
	return now.amount.Cmp(before.amount) > 0 || now.unstated > before.unstated
}

// used is the sum as a status has it.
func (s resourceUsages) used() hosting.TenantResources {
	amount := func(name string) *resource.Quantity {
		q := s[name].amount.DeepCopy()
		return &q
	}
	guests := s["guests"].amount
	return hosting.TenantResources{Guests: ptr.To(int32(guests.Value())), CPU: amount("cpu"), Memory: amount("memory"), Storage: amount("storage")}
}
