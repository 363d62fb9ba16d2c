package kubectlinfra

import (
	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/client/provision"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// newStage returns `kubectl infra stage`.
func newStage(f *factory, s Streams) *cobra.Command {
	return newContractCommand(f, s, verb{"stage", "staged", "Stage contracts, which releases their guests and lets you request them again", provision.SetState(v1alpha1.ContractStaged)})
}
