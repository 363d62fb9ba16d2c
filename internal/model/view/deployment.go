package view

import (
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Deployment provides access to the fields that an Infra and an EphemeralInfra share.
type Deployment struct {
	Target
	// Object is the Infra or EphemeralInfra. The other fields point into it.
	Object runtime.Object
	Meta   *metav1.ObjectMeta
	Spec   *v1alpha1.InfraSpec
	Status *v1alpha1.InfraStatus
}

// AsDeployment wraps an Infra or an EphemeralInfra. It returns nil for any other kind.
func AsDeployment(obj runtime.Object) *Deployment {
	switch o := obj.(type) {
	case *v1alpha1.Infra:
		return &Deployment{Target{Infras, o.Name}, o, &o.ObjectMeta, &o.Spec, &o.Status}
	case *v1alpha1.EphemeralInfra:
		return &Deployment{Target{EphemeralInfras, o.Name}, o, &o.ObjectMeta, &o.Spec.InfraSpec, &o.Status.InfraStatus}
	}
	return nil
}

// PhaseOf returns the phase of a contract, or an empty string if the status does not list the
// contract.
func (d *Deployment) PhaseOf(contract string) v1alpha1.ContractPhase {
	for i := range d.Status.Contracts {
		if d.Status.Contracts[i].Name == contract {
			return d.Status.Contracts[i].Phase
		}
	}
	return ""
}

// ContractNames returns the names of the contracts in the spec, in order.
func (d *Deployment) ContractNames() []string {
	out := make([]string, len(d.Spec.Contracts))
	for i := range d.Spec.Contracts {
		out[i] = d.Spec.Contracts[i].Name
	}
	return out
}

// OnlyContract returns the name of a deployment's contract, or an error unless there is exactly one.
func (d *Deployment) OnlyContract() (string, error) {
	switch declared := d.ContractNames(); len(declared) {
	case 0:
		return "", fmt.Errorf("%s has no contracts: add one to spec.contracts", d.Describe())
	case 1:
		return declared[0], nil
	default:
		return "", fmt.Errorf("%s has several contracts; specify one of: %s", d.Describe(), strings.Join(declared, ", "))
	}
}

// IsReplacement reports whether a ComputeContract is the pending replacement for a contract's current guest.
func (d *Deployment) IsReplacement(uid types.UID) bool {
	return slices.ContainsFunc(d.Status.Replacements, func(r v1alpha1.ContractRequest) bool { return r.UID == uid && !r.Superseded })
}

// HasGuest reports whether a contract is deployed.
func (d *Deployment) HasGuest(contract string) bool {
	return d.PhaseOf(contract) == v1alpha1.ContractPhaseDeployed
}

// AwaitsGuest reports whether a contract is requested and is still waiting for its guest.
func (d *Deployment) AwaitsGuest(contract string) bool {
	requested := slices.ContainsFunc(d.Spec.Contracts, func(c v1alpha1.Contract) bool {
		return c.Name == contract && c.State == v1alpha1.ContractRequested
	})
	if !requested || d.Meta.DeletionTimestamp != nil || d.ManagedElsewhere() != nil {
		return false
	}
	superseded := slices.ContainsFunc(d.Status.Requests, func(r v1alpha1.ContractRequest) bool { return r.Contract == contract && r.Superseded })
	phase := d.PhaseOf(contract)
	return superseded || phase == "" || phase == v1alpha1.ContractPhaseStaged || phase == v1alpha1.ContractPhaseRequesting
}

// ManagedElsewhere returns an error if the deployment may have guests that this installation does
// not manage. In that case, it would be wrong to advise the user to stage or request a contract.
func (d *Deployment) ManagedElsewhere() error {
	for _, c := range d.Status.Conditions {
		if c.Reason == v1alpha1.ReasonUnknownGuest || c.Reason == v1alpha1.ReasonOtherExecutor {
			return fmt.Errorf("%s: %s", d.Describe(), c.Message)
		}
	}
	return nil
}

// HasEnded reports whether a deployment is an EphemeralInfra that has ended.
func HasEnded(d *Deployment) bool {
	job, ok := d.Object.(*v1alpha1.EphemeralInfra)
	return ok && job.Status.EndedAt != nil
}

// IsFinal reports whether a contract in that phase has ended.
func IsFinal(phase v1alpha1.ContractPhase) bool {
	return phase == v1alpha1.ContractPhaseReleased || phase == v1alpha1.ContractPhaseFailed
}

// Declared returns a contract of the spec, or nil if the spec has no contract with that name.
func (d *Deployment) Declared(contract string) *v1alpha1.Contract {
	if i := slices.Index(d.ContractNames(), contract); i >= 0 {
		return &d.Spec.Contracts[i]
	}
	return nil
}

// HasData reports whether a contract declares data.
func (d *Deployment) HasData(contract string) bool {
	c := d.Declared(contract)
	return c != nil && c.Data != nil
}

// GuestName returns the shortest argument that names the guest of a contract. The argument
// "shadowed" is true for an EphemeralInfra that has the same name as an Infra.
func (d *Deployment) GuestName(contract string, shadowed bool) string {
	name, only := d.Name, slices.Equal(d.ContractNames(), []string{contract})
	if shadowed || !only && IsType(name) {
		name = d.Kind.Short + "/" + name
	}
	if only {
		return name
	}
	return name + "/" + contract
}

// HasContract reports whether the spec or the status lists a contract. The status lists a removed
// contract until its guest has ended.
func (d *Deployment) HasContract(name string) bool {
	return slices.Contains(d.ContractNames(), name) || d.PhaseOf(name) != ""
}

// LabelProject marks the Infra and the Secret of a Compose project. Its value is "true". It lacks the prefix
// of the other labels, because a manifest for undelete omits those.
const LabelProject = "socialweb.computer/compose-project"

// IsProject reports whether `kubectl infra deploy` has created the deployment.
func (d *Deployment) IsProject() bool { return d.Meta.Labels[LabelProject] == "true" }

// ConditionMessage returns the message of a condition, or "".
func (d *Deployment) ConditionMessage(kind string) string {
	if c := meta.FindStatusCondition(d.Status.Conditions, kind); c != nil {
		return c.Message
	}
	return ""
}
