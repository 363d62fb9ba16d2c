package kubectlinfra

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/client/hostadmin"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

const hostedNameHelp = "NAME is a name that `kubectl infra host` lists. You can shorten a rented guest's name to four or more characters if only one guest matches."

// newHostSuspend returns `kubectl infra host suspend`.
func newHostSuspend(f *factory, s Streams) *cobra.Command {
	var reason string
	selection := &hostSelection{factory: f}
	cmd := &cobra.Command{
		Use:   "suspend (NAME... | --tenant ACCOUNT) --reason TEXT",
		Short: "Stop guests until you resume them, and keep their disks",
		Long: "Stop guests and keep their disks. The tenant can release a suspended guest, but cannot start it until you run " +
			"`kubectl infra host resume`. The reason is public.\n\n" + hostedNameHelp,
		Example: "  kubectl infra host suspend 5a1d --reason 'The guest is sending spam'",
		RunE: func(cmd *cobra.Command, args []string) error {
			if strings.TrimSpace(reason) == "" {
				return usage(cmd, "--reason is required: tell the tenant why the guest is suspended, in words that can be public")
			}
			c, guests, err := selection.guests(cmd, args)
			if err != nil {
				return err
			}
			for _, g := range guests {
				if err := hostadmin.Suspend(cmd.Context(), c, g, &v1alpha1.Suspension{Reason: reason}); err != nil {
					return err
				}
				public := ""
				if g.Offer != "" {
					public = "; the reason is public"
				}
				fmt.Fprintf(s.Out, "%s suspended%s\n", describeHosted(g), public)
			}
			return nil
		},
		ValidArgsFunction: f.completeHostedGuests(func(g *hostadmin.HostedGuest) bool { return g.Suspension == nil }),
	}
	cmd.Flags().StringVar(&reason, "reason", "", "Why the guest is suspended. The reason is required, and anyone can read it.")
	completeFlag(cmd, "reason", oneOf())
	selection.addFlag(cmd, "Suspend all current guests of this account (a handle or a DID).")
	return cmd
}

// newHostResume returns `kubectl infra host resume`.
func newHostResume(f *factory, s Streams) *cobra.Command {
	selection := &hostSelection{factory: f}
	cmd := &cobra.Command{
		Use:     "resume (NAME... | --tenant ACCOUNT)",
		Short:   "End the suspension of guests",
		Long:    "End the suspension of guests. A guest starts again unless its tenant has stopped it.\n\n" + hostedNameHelp,
		Example: "  kubectl infra host resume 5a1d",
		RunE: func(cmd *cobra.Command, args []string) error {
			c, guests, err := selection.guests(cmd, args)
			if err != nil {
				return err
			}
			for _, g := range guests {
				if g.Suspension == nil {
					fmt.Fprintf(s.Out, "%s is not suspended\n", describeHosted(g))
					continue
				}
				if err := hostadmin.Suspend(cmd.Context(), c, g, nil); err != nil {
					return err
				}
				stopped := ""
				if g.StoppedByTenant() {
					stopped = "; it stays stopped until its tenant starts it"
				}
				fmt.Fprintf(s.Out, "%s resumed%s\n", describeHosted(g), stopped)
			}
			return nil
		},
		ValidArgsFunction: f.completeHostedGuests(func(g *hostadmin.HostedGuest) bool { return g.Suspension != nil }),
	}
	selection.addFlag(cmd, "Resume all guests of this account (a handle or a DID).")
	return cmd
}
