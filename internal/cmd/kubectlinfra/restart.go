package kubectlinfra

import (
	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/client/provision"
)

// newRestart returns `kubectl infra restart`.
func newRestart(f *factory, s Streams) *cobra.Command {
	return newPower(f, s, verb{"restart", "restarted", "Restart guests with their disks, even if they do not respond", provision.Restart})
}
