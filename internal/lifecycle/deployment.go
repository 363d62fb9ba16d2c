package lifecycle

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// These are the kinds of deployments.
const (
	KindInfra          = "Infra"
	KindEphemeralInfra = "EphemeralInfra"
)

// Deployment represents an Infra or an EphemeralInfra. For an Infra, the ephemeral fields are
// empty. A Deployment shares memory with the object that it was converted from, so do not modify it
// in place.
type Deployment struct {
	// Kind is KindInfra or KindEphemeralInfra.
	Kind string
	metav1.ObjectMeta
	// Spec is the desired state.
	Spec v1alpha1.EphemeralInfraSpec
	// Status is the observed state.
	Status v1alpha1.EphemeralInfraStatus
}

// FromInfra converts an Infra to a Deployment.
func FromInfra(o *v1alpha1.Infra) *Deployment {
	return &Deployment{
		Kind: KindInfra, ObjectMeta: o.ObjectMeta,
		Spec:   v1alpha1.EphemeralInfraSpec{InfraSpec: o.Spec},
		Status: v1alpha1.EphemeralInfraStatus{InfraStatus: o.Status},
	}
}

// FromEphemeralInfra converts an EphemeralInfra to a Deployment.
func FromEphemeralInfra(o *v1alpha1.EphemeralInfra) *Deployment {
	return &Deployment{Kind: KindEphemeralInfra, ObjectMeta: o.ObjectMeta, Spec: o.Spec, Status: o.Status}
}

// Infra converts a Deployment of KindInfra back to its API type.
func (d *Deployment) Infra() *v1alpha1.Infra {
	return &v1alpha1.Infra{ObjectMeta: d.ObjectMeta, Spec: d.Spec.InfraSpec, Status: d.Status.InfraStatus}
}

// EphemeralInfra converts a Deployment of KindEphemeralInfra back to its API type.
func (d *Deployment) EphemeralInfra() *v1alpha1.EphemeralInfra {
	return &v1alpha1.EphemeralInfra{ObjectMeta: d.ObjectMeta, Spec: d.Spec, Status: d.Status}
}

// contract returns the named contract from the spec, or nil.
func (d *Deployment) contract(name string) *v1alpha1.Contract {
	for i := range d.Spec.Contracts {
		if d.Spec.Contracts[i].Name == name {
			return &d.Spec.Contracts[i]
		}
	}
	return nil
}

// request returns a contract's entry in status.requests, or nil.
func (d *Deployment) request(contract string) *v1alpha1.ContractRequest {
	for i := range d.Status.Requests {
		if d.Status.Requests[i].Contract == contract {
			return &d.Status.Requests[i]
		}
	}
	return nil
}

// replacement returns a contract's entry in status.replacements, or nil.
func (d *Deployment) replacement(contract string) *v1alpha1.ContractRequest {
	for i := range d.Status.Replacements {
		if d.Status.Replacements[i].Contract == contract {
			return &d.Status.Replacements[i]
		}
	}
	return nil
}

// last returns a contract's element of status.contracts, or nil.
func (d *Deployment) last(contract string) *v1alpha1.ContractStatus {
	for i := range d.Status.Contracts {
		if d.Status.Contracts[i].Name == contract {
			return &d.Status.Contracts[i]
		}
	}
	return nil
}

// lastPhase returns a contract's recorded phase, or "".
func (d *Deployment) lastPhase(contract string) v1alpha1.ContractPhase {
	if s := d.last(contract); s != nil {
		return s.Phase
	}
	return ""
}

// withheld reports whether a contract gets no new guest until a user acts through the API.
func (d *Deployment) withheld(contract string) bool { return d.withheldMessage(contract) != "" }

// withheldMessage explains why a contract gets no new guest. It returns "" if nothing is withheld.
func (d *Deployment) withheldMessage(contract string) string {
	switch {
	case d.lacksBackups(contract):
		return messageNoBackups
	case d.secretWithheld(contract):
		return messageWithheld
	case d.backupsWithheld(contract):
		return messageBackupsWithheld
	case d.connectionsWithheld(contract):
		return messageConnectionsWithheld
	}
	return ""
}

func (d *Deployment) secretWithheld(contract string) bool {
	return compute.SecretWithheld(&d.Spec.InfraSpec, d.contract(contract))
}
