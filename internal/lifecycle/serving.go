package lifecycle

import (
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Serving returns the guest to which a contract's routes and connections lead, or nil. The new guest of a move
// serves as soon as it is Active, because status.requests names it only after its user data has run. The
// function named returns the cached ComputeContracts that may have a name.
func (d *Deployment) Serving(contract string, named func(string) []*v1alpha1.ComputeContract) *v1alpha1.ComputeContract {
	c := d.guestOf(d.request(contract), named)
	if c != nil && c.Spec.DataRole == v1alpha1.DataFenced {
		if c = d.guestOf(d.replacement(contract), named); c != nil && c.Spec.DataRole != v1alpha1.DataActive {
			return nil
		}
	}
	switch {
	case c == nil || c.Spec.DataRole == v1alpha1.DataStandby || c.Spec.Release:
		return nil
	case !compute.Held(c) || compute.StoppedOrStopping(c) || compute.StartedForBackup(c):
		return nil
	case d.contract(contract) != nil && d.contract(contract).PowerState == v1alpha1.PowerStopped:
		return nil // The new guest of a move runs only until it works.
	case c.Status.Endpoint == "" || len(c.Status.SSHHostKeys) == 0:
		return nil
	}
	return c
}

// guestOf returns the ComputeContract of an entry, or nil. A matching name is not enough, because another
// deployment's ComputeContract can have that name.
func (d *Deployment) guestOf(entry *v1alpha1.ContractRequest, named func(string) []*v1alpha1.ComputeContract) *v1alpha1.ComputeContract {
	if !inEffect(entry) {
		return nil
	}
	for _, c := range named(entry.ComputeContract) {
		owned := entry.UID == "" && c.Name == entry.ComputeContract && d.Owns(c)
		if entry.UID == c.UID || owned {
			return c
		}
	}
	return nil
}

// Expected reports whether a contract has or awaits a guest that is meant to run, as it does throughout a move.
func (d *Deployment) Expected(contract string, named func(string) []*v1alpha1.ComputeContract) bool {
	c, moves := d.guestOf(d.request(contract), named), inEffect(d.replacement(contract))
	switch {
	case c == nil:
		return moves || inEffect(d.request(contract))
	case c.Spec.DataRole == v1alpha1.DataFenced || compute.Departing(c):
		return moves
	}
	return !compute.StoppedOrStopping(c)
}
