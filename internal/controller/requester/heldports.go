package requester

import (
	"context"
	"slices"

	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// portHeld is why a bid must wait for the end of the guest that the contract replaces.
const portHeld = "its guests share the host's ports, and the old guest still holds a declared port"

// observeHeldPorts sets PortHolder if the guest that a contract replaces keeps that contract from running on its host.
func (r *contractReconciler) observeHeldPorts(ctx context.Context, c *v1alpha1.ComputeContract, s *Observed) error {
	if len(c.Spec.Ports) == 0 || c.Spec.Backup == nil {
		return nil
	}
	others, err := r.API.Contracts(ctx, framework.WorkspaceOf(c))
	for i := range others {
		old := &others[i]
		predecessor := old.UID != c.UID && old.Spec.Backup != nil && old.Spec.Backup.Repository == c.Spec.Backup.Repository
		sharesNetwork := old.Status.Platform != nil && old.Status.Platform.Isolation == market.IsolationProcess
		samePort := slices.ContainsFunc(old.Spec.Ports, func(held v1alpha1.ContractPort) bool {
			return slices.ContainsFunc(c.Spec.Ports, func(p v1alpha1.ContractPort) bool { return p.Port == held.Port })
		})
		if predecessor && sharesNetwork && samePort && !old.Status.Phase.Finished() {
			s.PortHolder = old.Status.Winner
		}
	}
	return err
}
