package record

import (
	"slices"

	"k8s.io/apimachinery/pkg/runtime"

	"socialweb.computer/infra-apiserver/internal/atproto/recordmap"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb"
)

var _ recordmap.Concluder = mapper{}

// Conclude implements recordmap.Concluder. It derives the record's final phase from the phases of
// the contracts. It does not publish the phases Deleting and Ending, because they describe only the
// API object.
func (m mapper) Conclude(obj runtime.Object) bool {
	p := m.parts(obj)
	has := func(phases ...socialweb.ContractPhase) bool {
		return slices.ContainsFunc(p.status.Contracts, func(c socialweb.ContractStatus) bool { return slices.Contains(phases, c.Phase) })
	}
	if has(socialweb.ContractPhaseRequesting, socialweb.ContractPhaseDeployed, socialweb.ContractPhaseReleasing) {
		return false // A guest may still be running, so there is no final status.
	}
	if p.meta.DeletionTimestamp == nil {
		return has(socialweb.ContractPhaseReleased, socialweb.ContractPhaseFailed)
	}
	switch {
	case has(socialweb.ContractPhaseFailed):
		p.status.Phase = socialweb.PhaseDegraded
	case has(socialweb.ContractPhaseReleased):
		p.status.Phase = socialweb.PhaseReleased
	default:
		p.status.Phase = socialweb.PhaseStaged
	}
	return true
}
