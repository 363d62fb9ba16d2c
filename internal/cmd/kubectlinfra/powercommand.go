package kubectlinfra

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/provision"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// newPower returns the command for a verb that changes the power state of guests.
func newPower(f *factory, s Streams, v verb) *cobra.Command {
	block, skipBackup, timeout := true, false, 10*time.Minute
	follow := func(ctx context.Context, c *client.Client, d *client.Deployment, computeContract string, contract *v1alpha1.Contract) error {
		if skipBackup {
			if err := provision.SkipStopBackup(ctx, c, computeContract); err != nil || !block {
				return err
			}
		}
		warn := func(message string) { fmt.Fprintf(s.Err, "Warning: contract %s: %s\n", contract.Name, message) }
		err := provision.AwaitPower(ctx, c, computeContract, contract.Power(), warn)
		if err == nil && d.IsProject() && contract.PowerState != v1alpha1.PowerStopped {
			fmt.Fprintln(s.Err, "Waiting for the project's services")
			if warning := provision.AwaitServices(ctx, c, computeContract); warning != "" {
				warn(warning)
			}
		}
		return err
	}
	m := &contractCommand{verb: v, Streams: s, await: func(ctx context.Context, c *client.Client, d *client.Deployment, contracts []string) error {
		if !block && !skipBackup {
			return nil
		}
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		var errs []error
		for i := range d.Spec.Contracts {
			contract := &d.Spec.Contracts[i]
			request := slices.IndexFunc(d.Status.Requests, func(r v1alpha1.ContractRequest) bool { return r.Contract == contract.Name })
			switch ended := client.EndedError(d, contract.Name); {
			case !slices.Contains(contracts, contract.Name):
			case ended != nil && (request < 0 || contract.State != v1alpha1.ContractRequested):
				fmt.Fprintf(s.Err, "Warning: contract %s has no guest, so only its spec has changed: %v\n", contract.Name, ended)
			case request < 0 || contract.State != v1alpha1.ContractRequested:
				fmt.Fprintf(s.Err, "Warning: contract %s has no guest, so only its spec has changed; to get a guest, run kubectl infra request %s %[1]s; "+
					"to bring an ended guest back, run kubectl infra undelete %[2]s %[1]s\n", contract.Name, d.Arg())
			default:
				if err := follow(ctx, c, d, d.Status.Requests[request].ComputeContract, contract); err != nil {
					errs = append(errs, fmt.Errorf("the change is saved for all selected contracts, but contract %s was not %s: %w", contract.Name, v.done, cmp.Or(ended, err)))
				}
			}
		}
		return errors.Join(errs...)
	}}
	cmd := m.command(f)
	cmd.Long = v.short + ".\n\nThe command changes powerState or restartToken in the named contracts. A stopped guest keeps its " +
		"addresses and stays rented. If a guest does not shut down in time, its host cuts the power, and stop prints a warning."
	cmd.Flags().BoolVar(&block, "wait", block, "Wait until the host has applied the change. If a project starts, also wait up to five minutes for its services, and warn unless they work.")
	cmd.Flags().DurationVar(&timeout, "timeout", timeout, "The length of time to wait before giving up.")
	if cmd.Name() == "stop" {
		cmd.Long += " A guest with data is backed up first."
		cmd.Flags().BoolVar(&skipBackup, "skip-backup", false, "Stop a guest with data without backing it up first.")
	}
	return cmd
}
