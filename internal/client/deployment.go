package client

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/market/recovery"
	restored "socialweb.computer/infra-apiserver/internal/model/origin"
	"socialweb.computer/infra-apiserver/internal/util/printable"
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

// computeContract returns the name of a contract's ComputeContract, or an error that explains why
// the contract has none.
func (d *Deployment) computeContract(contract string) (string, error) {
	for i := range d.Status.Requests {
		if r := &d.Status.Requests[i]; r.Contract == contract {
			return r.ComputeContract, nil
		}
	}
	for _, name := range d.ContractNames() {
		if name == contract {
			return "", cmp.Or(d.managedElsewhere(), d.EndedError(contract), d.backupsMissing(contract),
				fmt.Errorf("contract %s of %s is not requested: kubectl infra request %s %s", contract, d.Describe(), d.Arg(), contract))
		}
	}
	return "", NoSuchContract(d, fmt.Sprintf("%q", contract))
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
	if !requested || d.Meta.DeletionTimestamp != nil || d.managedElsewhere() != nil {
		return false
	}
	superseded := slices.ContainsFunc(d.Status.Requests, func(r v1alpha1.ContractRequest) bool { return r.Contract == contract && r.Superseded })
	phase := d.PhaseOf(contract)
	return superseded || phase == "" || phase == v1alpha1.ContractPhaseStaged || phase == v1alpha1.ContractPhaseRequesting
}

// EndedError returns an error if a contract has failed or been released. Waiting for the contract's
// guest is then pointless. The error message suggests a remedy.
func (d *Deployment) EndedError(contract string) error {
	phase := d.PhaseOf(contract)
	if phase != v1alpha1.ContractPhaseFailed && phase != v1alpha1.ContractPhaseReleased {
		return nil
	}
	if err := d.managedElsewhere(); err != nil {
		return err
	}
	why := ""
	for i := range d.Status.Contracts {
		if c := &d.Status.Contracts[i]; c.Name == contract && c.Message != "" {
			why = ": " + printable.Line(c.Message)
		}
	}
	renew := fmt.Sprintf("run `kubectl infra stage %s %s`, then request it", d.Arg(), contract)
	if HasEnded(d) {
		renew = RerunAdvice
	}
	if d.HasData(contract) {
		return fmt.Errorf("contract %s of %s is %s%s; if its host has kept the disk, run `kubectl infra undelete %[5]s %[1]s`; "+
			"to get a new guest with the data of the newest backup, %[6]s", contract, d.Describe(), phase, why, d.Arg(), renew)
	}
	return fmt.Errorf("contract %s of %s is %s%s; if its host has kept the disk, run `kubectl infra undelete %[5]s %[1]s`; "+
		"to get a new disk, %[6]s", contract, d.Describe(), phase, why, d.Arg(), renew)
}

// managedElsewhere returns an error if the deployment may have guests that this installation does
// not manage. In that case, it would be wrong to advise the user to stage or request a contract.
func (d *Deployment) managedElsewhere() error {
	for _, c := range d.Status.Conditions {
		if c.Reason == v1alpha1.ReasonUnknownGuest || c.Reason == v1alpha1.ReasonOtherExecutor {
			return fmt.Errorf("%s: %s", d.Describe(), c.Message)
		}
	}
	return nil
}

// requestedPrivately reports whether an award belongs to the given contract and dates from a time
// when this deployment was private. Such an award identifies the deployment by its UID. If the
// deployment was restored from a backup, its UID from before the restore also matches.
func (d *Deployment) requestedPrivately(award recovery.Award, contract string) bool {
	return award.For("", recovery.PrivateContract(d.Meta.UID, contract)) ||
		award.For("", recovery.PrivateContract(restored.In(d.Meta.Annotations, d.Meta.Name), contract))
}

// HasEnded reports whether a deployment is an EphemeralInfra that has ended.
func HasEnded(d *Deployment) bool {
	job, ok := d.Object.(*v1alpha1.EphemeralInfra)
	return ok && job.Status.EndedAt != nil
}

func isFinal(phase v1alpha1.ContractPhase) bool {
	return phase == v1alpha1.ContractPhaseReleased || phase == v1alpha1.ContractPhaseFailed
}

// NoSuchContract returns the error for contracts that a deployment does not declare. The caller
// quotes their names.
func NoSuchContract(d *Deployment, quoted ...string) error {
	return fmt.Errorf("%s has no contract %s: its contracts are %s", d.Describe(), strings.Join(quoted, ", "), strings.Join(d.ContractNames(), ", "))
}
