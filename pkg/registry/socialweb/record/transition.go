package record

import (
	"slices"

	"k8s.io/apimachinery/pkg/runtime"

	"socialweb.computer/infra-apiserver/internal/atproto/recordmap"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb"
)

var _ recordmap.Transitioner = mapper{}

var transitionalPhases = []socialweb.DeploymentPhase{socialweb.PhaseDeploying, socialweb.PhaseReleasing, socialweb.PhaseEnding, socialweb.PhaseDeleting}

// InTransition implements recordmap.Transitioner.
func (m mapper) InTransition(obj runtime.Object) bool {
	return slices.Contains(transitionalPhases, m.parts(obj).status.Phase)
}
