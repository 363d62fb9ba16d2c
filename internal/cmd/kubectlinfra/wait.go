package kubectlinfra

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/client"
)

// week is the timeout that is used if the user passes a negative one, as in kubectl.
const week = 168 * time.Hour

// newWait returns `kubectl infra wait`.
func newWait(f *factory, s Streams) *cobra.Command {
	var wanted []string
	timeout := 30 * time.Second
	cmd := &cobra.Command{
		Use:   "wait (NAME | TYPE/NAME) --for=(phase=PHASE | contract/CONTRACT=PHASE | delete)",
		Short: "Wait for a deployment or contract to reach a phase, or for a deployment to be deleted",
		Long: "Wait for a deployment or contract to reach a phase, or for a deployment to be deleted. If you repeat --for, the " +
			"command waits for each condition in order. For NAME/CONTRACT, phase=PHASE and delete refer to that contract.\n\n" +
			"A phase that was observed before the deployment last changed is ignored.",
		Example: "  kubectl infra wait web --for=phase=Deployed --timeout=5m\n" +
			"  kubectl infra wait web --for=contract/front=Deployed\n  kubectl infra wait einf/batch --for=delete --timeout=1h",
		ValidArgsFunction: f.completeNames(1, client.Infras, client.EphemeralInfras),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 {
				return usage(cmd, "exactly one deployment is required, got %d", len(args))
			}
			r, err := f.reference(args[0], client.Infras, client.EphemeralInfras)
			if err != nil {
				return err
			}
			goals, err := client.ParseGoals(wanted, r.Contract)
			if err != nil {
				return err
			}
			c, err := f.client()
			if err != nil {
				return err
			}
			if timeout < 0 {
				timeout = week
			}
			t, err := c.Await(cmd.Context(), r, goals, timeout, s.Err)
			if err != nil {
				return err
			}
			_, err = fmt.Fprintf(s.Out, "%s condition met\n", t)
			return err
		},
	}
	cmd.Flags().StringArrayVar(&wanted, "for", nil, "What to wait for: phase=PHASE, contract/CONTRACT=PHASE or delete.")
	cmd.Flags().DurationVar(&timeout, "timeout", timeout,
		"The length of time to wait before giving up. Zero means check once and don't wait, negative means wait for a week.")
	completeFlag(cmd, "for", f.completeGoals)
	return cmd
}
