package kubectlinfra

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// newLogs is `kubectl infra logs`.
func newLogs(f *factory, s Streams) *cobra.Command {
	var follow, raw bool
	cmd := &cobra.Command{
		Use:     "logs (NAME | TYPE/NAME) [CONTRACT]",
		Short:   "Print the output of a guest's user data, even after the guest has stopped",
		Example: "  kubectl infra logs web front\n  kubectl infra logs -f einf/batch job",
		Args:    cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if raw {
				s = s.raw()
			}
			c, d, contract, err := f.contract(cmd.Context(), args)
			if err != nil {
				return err
			}
			name, err := d.computeContract(contract)
			if err != nil {
				return err
			}
			cc, err := c.contract(cmd.Context(), name)
			if err != nil {
				return err
			}
			// The guest has all of it until its user data has ended.
			if cc.Status.Phase == v1alpha1.ComputeHeld && !ended(cc) {
				return c.guestLog(cmd.Context(), s, d, contract, follow)
			}
			return c.keptLog(cmd.Context(), cc, s)
		},
		ValidArgsFunction: f.completeContracts(infras, ephemeralInfras),
	}
	cmd.Flags().BoolVarP(&follow, "follow", "f", false, "Stream the log until the user data finishes.")
	cmd.Flags().BoolVar(&raw, "raw", false, "Print the log unchanged. By default, control characters are escaped.")
	return cmd
}

// ended tells whether the user data of a guest has.
func ended(cc *v1alpha1.ComputeContract) bool {
	for i := range cc.Status.Conditions {
		if c := &cc.Status.Conditions[i]; c.Type == v1alpha1.ConditionConfigured {
			return c.Reason != v1alpha1.ReasonUserDataRuns
		}
	}
	return false
}

func (c *client) guestLog(ctx context.Context, s Streams, d *deployment, contract string, follow bool) error {
	return c.loggedIn(ctx, d, contract, func(l *login) error {
		args := append(l.options(), "--", l.address, "infra-guest log")
		if follow {
			args[len(args)-1] += " --follow"
		}
		s.In = nil
		return s.run(ctx, "ssh", args)
	})
}

// keptLog is what the requester has left.
func (c *client) keptLog(ctx context.Context, cc *v1alpha1.ComputeContract, s Streams) error {
	log, err := c.api.RESTClient().Get().Resource("computecontracts").Name(cc.Name).SubResource("log").Stream(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }() // it was read
	n, err := io.Copy(s.Out, log)
	if n == 0 && err == nil {
		_, err = fmt.Fprintf(s.Err, "No log: the guest has no user data, or it has produced no output yet. ComputeContract %s is %s\n", cc.Name, cc.Status.Phase)
	}
	return err
}
