package kubectlinfra

import (
	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/client/provision"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// newRelease returns `kubectl infra release`.
func newRelease(f *factory, s Streams) *cobra.Command {
	release := verb{"release", "released", "Release contracts and their guests", provision.SetState(v1alpha1.ContractReleased)}
	return (&contractCommand{verb: release, Streams: s}).command(f)
}
