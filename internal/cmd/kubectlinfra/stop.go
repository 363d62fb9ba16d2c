package kubectlinfra

import (
	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/client/provision"
)

// newStop returns `kubectl infra stop`.
func newStop(f *factory, s Streams) *cobra.Command {
	return newPower(f, s, verb{"stop", "stopped", "Shut down guests and keep their disks", provision.Stop})
}
