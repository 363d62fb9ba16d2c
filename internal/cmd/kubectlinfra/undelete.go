package kubectlinfra

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/util/validation"

	"socialweb.computer/infra-apiserver/internal/client"
)

// newUndelete returns `kubectl infra undelete`.
func newUndelete(f *factory, s Streams) *cobra.Command {
	u := client.UndeleteOptions{Messages: s.Err, Clock: s.Clock}
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:   "undelete [(NAME | TYPE/NAME) [CONTRACT]]",
		Short: "List kept disks, or bring an ended guest back",
		Long: "Bring an ended guest back from the disk that its host has kept. Without arguments, list the kept disks.\n\n" +
			"The guest has its old files, host key, image, size and ports, but may get other addresses. Its user data does not run again. " +
			"A missing contract is created with onPowerOff: Stop, and a missing deployment is created as a private Infra. " +
			"The guest of an EphemeralInfra that has ended also returns in an Infra.",
		Example: "  kubectl infra undelete\n  kubectl infra undelete web front\n  kubectl infra undelete web front --award AWARD --replace",
		Args:    cobra.MaximumNArgs(2),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			switch {
			case len(args) == 0 && (u.Award != "" || u.Replace):
				return usage(cmd, "specify the deployment that gets the guest, as in `kubectl infra undelete NAME --award AWARD`")
			case len(args) == 0:
				return f.listKeptDisks(cmd.Context(), s)
			case timeout <= 0:
				return usage(cmd, "--timeout must be positive, got %s", timeout)
			case len(args) == 2 && len(validation.IsDNS1123Label(args[1])) > 0:
				return usage(cmd, "contract %q is not a valid name: use at most 63 lower case letters, digits and '-'", args[1])
			case len(args) == 2:
				u.Contract = args[1]
			}
			var c *client.Client
			if c, u.Target, err = f.open(args[0]); err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), timeout)
			defer cancel()
			return runUndelete(ctx, c, u, s)
		},
		ValidArgsFunction: f.completeContracts(client.Infras, client.EphemeralInfras),
	}
	cmd.Flags().StringVar(&u.Award, "award", "", "The disk's award, as the list shows it. It is required if several disks match, or if the disk's name is lost.")
	cmd.Flags().BoolVar(&u.Replace, "replace", false, "If the contract has a guest, end that guest first. This requires that its host keeps its disk too.")
	cmd.Flags().DurationVar(&timeout, "timeout", 15*time.Minute, "How long to wait until you can log in to the guest.")
	return cmd
}

// runUndelete restores a guest and prints the result. If several disks match, it lists them.
func runUndelete(ctx context.Context, c *client.Client, o client.UndeleteOptions, s Streams) error {
	t, contract, err := c.Undelete(ctx, o)
	if ambiguous, ok := errors.AsType[*client.AmbiguousDiskError](err); ok {
		return cmp.Or(printKeptDisks(s.Err, s.Clock.Now(), ambiguous.Disks, []*client.Deployment{ambiguous.Deployment}, nil), err)
	}
	if err == nil {
		_, err = fmt.Fprintf(s.Out, "%s contract/%s undeleted\n", t, contract)
	}
	return err
}
