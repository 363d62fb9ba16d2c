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
)

// powerCommand is one run of a verb that changes the power state of guests.
type powerCommand struct {
	contractCommand
	wait    bool
	timeout time.Duration
}

// newPower returns the command for a verb that changes the power state of guests.
func newPower(f *factory, s Streams, v verb) *cobra.Command {
	m := &powerCommand{contractCommand: contractCommand{verb: v, Streams: s}}
	m.await = m.awaitAll
	cmd := m.command(f)
	cmd.Long = v.short + ".\n\nThe command changes powerState or restartToken in the named contracts. A stopped guest keeps its " +
		"addresses and stays rented. If a guest does not shut down in time, its host cuts the power, and stop prints a warning."
	cmd.Flags().BoolVar(&m.wait, "wait", true, "Wait until the host has applied the change. If a project starts, also wait for its services, and fail unless they work.")
	cmd.Flags().DurationVar(&m.timeout, "timeout", 10*time.Minute, "The length of time to wait before giving up.")
	if m.stops() {
		cmd.Long += " A guest with data is backed up first. If it has powered itself off, it is started for that backup."
		cmd.Flags().BoolVar(&m.skipBackup, "skip-backup", false, "Stop a guest with data without backing it up first.")
	} else {
		cmd.Long += " The command refuses a contract that has no guest. With --all, it fails only if no contract has one."
		m.check = m.checkGuests
	}
	return cmd
}

func (m *powerCommand) stops() bool { return m.name == "stop" }

// checkGuests returns an error if a named contract has no guest to start, or if --all selects no guest.
func (m *powerCommand) checkGuests(_ context.Context, _ *client.Client, d *client.Deployment, contracts []string) error {
	var errs []error
	for _, name := range contracts {
		if err := provision.CheckStartable(d, name); err != nil {
			errs = append(errs, err)
		}
	}
	if len(errs) == 0 || m.all && len(errs) < len(contracts) || m.dryRun == dryRunClient {
		return nil
	}
	return fmt.Errorf("nothing was changed: %w", errors.Join(errs...))
}

func (m *powerCommand) awaitAll(ctx context.Context, c *client.Client, d *client.Deployment, contracts []string) error {
	if !m.wait && !m.skipBackup {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, m.timeout)
	defer cancel()
	var errs []error
	for i := range d.Spec.Contracts {
		contract := &d.Spec.Contracts[i]
		if !slices.Contains(contracts, contract.Name) {
			continue
		}
		if err := m.awaitContract(ctx, c, client.DeclaredGuest{Deployment: d, Contract: contract.Name}); err != nil {
			errs = append(errs, fmt.Errorf("the change is saved for all selected contracts, but for contract %s, %w", contract.Name, err))
		}
	}
	return errors.Join(errs...)
}

func (m *powerCommand) awaitContract(ctx context.Context, c *client.Client, g client.DeclaredGuest) (err error) {
	d, computeContract := g.Deployment, g.Request().ComputeContract
	switch absent := provision.CheckStartable(d, g.Contract); {
	case absent != nil && (m.stops() || m.all), m.stops() && !d.HasGuest(g.Contract) && computeContract == "":
		fmt.Fprintf(m.Err, "Warning: contract %s has no guest, so the change applies to its next guest\n", g.Contract)
		return nil
	case absent != nil:
		return absent
	case d.HasGuest(g.Contract) && computeContract == "":
		return errors.New("this installation does not manage the guest, so it cannot wait for the result: use --wait=false")
	}
	if m.skipBackup {
		err = provision.SkipStopBackup(ctx, c, computeContract)
	}
	if err == nil && m.wait {
		g.Deployment, err = provision.AwaitPower(ctx, c, g, func(message string) { fmt.Fprintf(m.Err, "Warning: contract %s: %s\n", g.Contract, message) })
	}
	if err != nil {
		return fmt.Errorf("the guest was not %s: %w", m.done, cmp.Or(client.EndedError(g.Deployment, g.Contract), err))
	}
	if m.stops() || !d.IsProject() {
		return nil
	}
	fmt.Fprintln(m.Err, "Waiting for the project's services")
	return provision.AwaitServices(ctx, c, g)
}
