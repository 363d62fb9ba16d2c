package kubectlinfra

import (
	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/client/provision"
)

// newStart returns `kubectl infra start`.
func newStart(f *factory, s Streams) *cobra.Command {
	return newPower(f, s, verb{"start", "started", "Start guests that were stopped or have powered themselves off", provision.Start})
}
