// Command infra-controller requests and releases the contracts of Infras and
// EphemeralInfras.
package main

import (
	"context"
	"os"

	"github.com/spf13/cobra"
	genericapiserver "k8s.io/apiserver/pkg/server"
	"k8s.io/component-base/cli"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/cmd/controller"
	"socialweb.computer/infra-apiserver/internal/util/buildinfo"
)

func main() {
	os.Exit(cli.Run(newRoot(genericapiserver.SetupSignalContext())))
}

// newRoot is the whole command line. It ends with ctx.
func newRoot(ctx context.Context) *cobra.Command {
	o := controller.NewOptions()
	cmd := &cobra.Command{
		Use:   "infra-controller",
		Short: "Request and release the contracts of Infras and EphemeralInfras",
		Args:  cobra.NoArgs,
		// An error while running says nothing about how to call us.
		SilenceUsage: true,
		Version:      buildinfo.Version(),
		// cli turns this off: lines would not say which object they are about.
		PersistentPreRun: func(*cobra.Command, []string) { klog.EnableContextualLogging(true) },
		RunE:             func(cmd *cobra.Command, _ []string) error { return controller.Run(cmd.Context(), o) },
	}
	cmd.SetContext(ctx)
	o.AddFlags(cmd.Flags())
	return cmd
}
