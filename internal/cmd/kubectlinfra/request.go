package kubectlinfra

import (
	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/client/provision"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// newRequest returns `kubectl infra request`.
func newRequest(f *factory, s Streams) *cobra.Command {
	return newContractCommand(f, s, verb{"request", "requested", "Request contracts, which starts the search for a bidder", provision.SetState(v1alpha1.ContractRequested)})
}
