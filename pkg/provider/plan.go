package provider

import (
	"cmp"
	"fmt"

	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// Plan describes the guests that a provider must run. The API's validation limits its size.
type Plan struct {
	// SSHAuthorizedKeys lists the keys that can log in to each guest.
	SSHAuthorizedKeys []string `json:"sshAuthorizedKeys,omitempty"`
	// Guests lists the guests in the order of the workloads.
	Guests []PlannedGuest `json:"guests"`
	// Power is the power request for the guests.
	Power Power `json:"power,omitzero"`
}

// PlannedGuest is one guest of a plan.
type PlannedGuest struct {
	// Name is derived from the deployment's identity, so it is known before the guest is created.
	// An undeleted guest keeps its original name.
	Name     string `json:"name"`
	Workload string `json:"workload"`
	Replica  int32  `json:"replica"`
	Image    string `json:"image,omitempty"`
	// CPU is in thousandths of a core. Memory and Storage are in bytes. Zero lets the provider choose.
	CPU     int64 `json:"cpu,omitempty"`
	Memory  int64 `json:"memory,omitempty"`
	Storage int64 `json:"storage,omitempty"`

	Ports   []v1alpha1.WorkloadPort    `json:"ports,omitempty"`
	Secrets []v1alpha1.SecretReference `json:"secrets,omitempty"`
}

// NewPlan returns the plan for a spec, without any provider-specific defaults.
func NewPlan(d *Deployment) *Plan {
	p := &Plan{SSHAuthorizedKeys: d.Spec.SSHAuthorizedKeys, Power: powerOf(d.Spec)}
	for i := range d.Spec.Workloads {
		w := &d.Spec.Workloads[i]
		for n := range ptr.Deref(w.Replicas, 1) {
			g := PlannedGuest{
				Name: GuestName(cmp.Or(d.Spec.KeptDisk, d.Identity), w.Name, n), Workload: w.Name, Replica: n,
				Image: w.Image, Ports: w.Ports, Secrets: w.SecretReferences,
			}
			if w.CPU != nil {
				g.CPU = w.CPU.MilliValue()
			}
			if w.Memory != nil {
				g.Memory = w.Memory.Value()
			}
			if w.Storage != nil {
				g.Storage = w.Storage.Value()
			}
			p.Guests = append(p.Guests, g)
		}
	}
	return p
}

// Workloads is the inverse of NewPlan for workloads: it returns the workloads of a spec that would
// produce this plan.
func (p *Plan) Workloads() []v1alpha1.Workload {
	var out []v1alpha1.Workload
	for i := range p.Guests {
		g := &p.Guests[i]
		if n := len(out); n > 0 && out[n-1].Name == g.Workload {
			*out[n-1].Replicas++
			continue
		}
		w := v1alpha1.Workload{Name: g.Workload, Image: g.Image, Replicas: new(int32(1)), Ports: g.Ports, SecretReferences: g.Secrets}
		if g.CPU != 0 {
			w.CPU = resource.NewMilliQuantity(g.CPU, resource.DecimalSI)
		}
		if g.Memory != 0 {
			w.Memory = resource.NewQuantity(g.Memory, resource.BinarySI)
		}
		if g.Storage != 0 {
			w.Storage = resource.NewQuantity(g.Storage, resource.BinarySI)
		}
		out = append(out, w)
	}
	return out
}

// GuestName returns the name of a guest, which is a DNS label.
func GuestName(identity, workload string, replica int32) string {
	return fmt.Sprintf("%s-%s-%d", identity, workload, replica)
}
