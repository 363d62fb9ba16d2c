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
	"socialweb.computer/infra-apiserver/internal/util/flagsections"
	"socialweb.computer/infra-apiserver/internal/util/units"
)

func main() {
	os.Exit(cli.Run(newRoot(genericapiserver.SetupSignalContext())))
}

// newRoot returns the root command, which stops when ctx is canceled.
func newRoot(ctx context.Context) *cobra.Command {
	o := controller.NewOptions()
	cmd := &cobra.Command{
		Use:   "infra-controller",
		Short: "Run the controllers that request, offer and host guests",
		Args:  cobra.NoArgs,
		// The usage text does not help with a runtime error.
		SilenceUsage: true,
		Version:      buildinfo.Version(),
		// cli.Run disables contextual logging. Without it, log lines would not name the object that
		// is being reconciled.
		PersistentPreRun: func(*cobra.Command, []string) { klog.EnableContextualLogging(true) },
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.NotifyTest {
				return o.SendTest(cmd.Context(), cmd.OutOrStdout())
			}
			return controller.Run(cmd.Context(), o)
		},
	}
	cmd.SetContext(ctx)
	o.AddFlags(cmd.Flags())
	units.Lenient(cmd)
	flagsections.Use(cmd, sections)
	return cmd
}
