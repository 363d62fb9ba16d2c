package lifecycle

import (
	"slices"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// This file decides what a running guest may receive. Each argument named bidders lists the installation's bidders.

const messageConnectionsWithheld = "waiting for approval through the API: the contract changed in the record after it was approved"

// ContractOf returns the contract of one of the deployment's ComputeContracts, or nil if it is no longer declared.
func (d *Deployment) ContractOf(cc *v1alpha1.ComputeContract) *v1alpha1.Contract {
	return d.contract(cc.Labels[v1alpha1.LabelContract])
}

func (d *Deployment) connectionsWithheld(contract string) bool {
	return compute.ConnectionsWithheld(&d.Spec.InfraSpec, d.contract(contract))
}

// connects reports whether a contract has connections, and is approved for them.
func (d *Deployment) connects(contract string) bool {
	return compute.HasConnections(&d.Spec.InfraSpec, contract) && !d.connectionsWithheld(contract)
}

// MayConnect reports whether a guest can now be approved for its contract's connections.
func (d *Deployment) MayConnect(cc *v1alpha1.ComputeContract, bidders []string) bool {
	c := d.ContractOf(cc)
	switch {
	case c == nil || !d.connects(c.Name) || !listsHost(c, cc, bidders):
		return false
	case cc.Annotations[v1alpha1.AnnotationConnected] == "true":
		return true
	case slices.Contains(compute.Approval(&d.Spec.InfraSpec, c.Name).ConnectedGuests, cc.UID):
		return true
	}
	return !compute.Adopted(cc) && cc.Spec.Recipient() == c.Recipient()
}

// SecretFor returns the Secret of a guest's contract, or nil, and whether that guest may receive it.
func (d *Deployment) SecretFor(cc *v1alpha1.ComputeContract, bidders []string) (ref *v1alpha1.SecretReference, allowed bool) {
	c := d.ContractOf(cc)
	if c == nil {
		return nil, false
	}
	ref = contractSpec(d, c).SecretsRef
	if ref == nil || d.secretWithheld(c.Name) || !listsHost(c, cc, bidders) {
		return ref, false
	}
	requested := cc.Spec.SecretsRef != nil && *cc.Spec.SecretsRef == *ref && !compute.Adopted(cc)
	return ref, requested || slices.Contains(compute.Approval(&d.Spec.InfraSpec, c.Name).SecretGuests, cc.UID)
}

// listsHost reports whether a contract allows a guest's host by its DID.
func listsHost(c *v1alpha1.Contract, cc *v1alpha1.ComputeContract, bidders []string) bool {
	if len(c.BidderDIDs) > 0 {
		bidders = c.BidderDIDs
	}
	return slices.Contains(bidders, cc.Status.Winner) && !slices.Contains(c.DenyBidderDIDs, cc.Status.Winner)
}

// updatedInPlace reports whether a guest differs from its contract only in the SSH keys, which the requester delivers.
func updatedInPlace(d *Deployment, c *v1alpha1.Contract, cc *v1alpha1.ComputeContract) bool {
	return compute.Reason(cc, v1alpha1.ConditionKeysCurrent) != "" && upToDateExceptKeys(d, c, cc)
}

func upToDateExceptKeys(d *Deployment, c *v1alpha1.Contract, cc *v1alpha1.ComputeContract) bool {
	original := *c
	original.SSHAuthorizedKeys = cc.Spec.SSHAuthorizedKeys
	return upToDate(d, &original, cc) || compute.AdoptedWithOtherKeys(*comparedSpec(d, c, cc), cc)
}
