package kubectlinfra

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/guestaccess"
	guestclient "socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// newLogs returns `kubectl infra logs`.
func newLogs(f *factory, s Streams) *cobra.Command {
	var follow, raw bool
	cmd := &cobra.Command{
		Use:     "logs (NAME | TYPE/NAME) [CONTRACT]",
		Short:   "Print the output of a guest's user data, even after the guest has stopped",
		Example: "  kubectl infra logs web front\n  kubectl infra logs -f einf/batch job\n  kubectl infra logs computecontract/scratch",
		Args:    cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if raw {
				s = s.raw()
			}
			c, g, err := f.guest(cmd.Context(), args)
			if err != nil {
				return err
			}
			if printed, err := f.printPreparationLog(cmd.Context(), s, c, g, follow); printed || err != nil {
				return err
			}
			g = f.addressed(cmd.Context(), c, g, true)
			declared, ok := g.(client.DeclaredGuest)
			waited := follow && ok && declared.Deployment.AwaitsGuest(declared.Contract)
			if follow {
				if g, err = f.awaitRequested(cmd.Context(), s, c, g); err != nil {
					return err
				}
			}
			name, err := g.ComputeContractName()
			if err != nil {
				return err
			}
			cc, err := c.ComputeContract(cmd.Context(), name)
			if waited && apierrors.IsNotFound(err) { // The status can still list the ComputeContract of a canceled request.
				return guestaccess.NeverHeldError(g)
			}
			if shared, ok := g.(client.DeclaredGuest); ok && apierrors.IsForbidden(err) && shared.Deployment.Declared(shared.Contract) != nil {
				return printSharedLog(cmd.Context(), c, s, shared, name, follow)
			}
			if err != nil {
				return err
			}
			if err := guestaccess.CheckLog(cc); err != nil {
				return err
			}
			if guestaccess.LogInGuest(cc) {
				return printLiveLog(cmd.Context(), c, s, g, name, follow)
			}
			if follow && cc.Status.HeldAt == nil {
				return guestaccess.NeverHeldError(g)
			}
			return printStoredLog(cmd.Context(), c, g, cc, s)
		},
		ValidArgsFunction: f.completeContracts(client.Infras, client.EphemeralInfras, client.ComputeContracts),
	}
	cmd.Flags().BoolVarP(&follow, "follow", "f", false, "Wait for a requested guest, and stream its log until the user data finishes.")
	cmd.Flags().BoolVar(&raw, "raw", false, "Print the log unchanged. By default, control characters are escaped.")
	return cmd
}

// printPreparationLog prints the log of a guest that runs data.prepare, and reports whether there is such a guest.
func (f *factory) printPreparationLog(ctx context.Context, s Streams, contracts *client.Client, g client.GuestRef, follow bool) (bool, error) {
	c, err := f.client()
	if err != nil {
		return false, err
	}
	cc, err := guestaccess.PreparingGuest(ctx, c, contracts, g, follow, func(g client.DeclaredGuest) {
		fmt.Fprintf(s.Err, waitingForGuest, g.Contract, g.Deployment.Arg())
	})
	if ctx.Err() != nil {
		return false, &exit{code: 1} // interrupted by the user
	}
	if apierrors.IsForbidden(err) {
		return false, nil // The user may still have access through the Infra.
	}
	if cc == nil {
		return false, err
	}
	fmt.Fprintf(s.Err, "The log of the new guest, computecontract/%s, begins with the output of data.prepare.\n", cc.Name)
	return true, printGuestLog(ctx, contracts, s, client.DirectGuest{ComputeContract: cc}, guestclient.PreparationLogCommand(follow))
}

const waitingForGuest = "Waiting for the guest of contract %s. To see the progress, run: kubectl infra tree %s\n"

// awaitRequested waits until a pending request for a guest succeeds or fails, and returns an
// up-to-date reference to the guest.
func (f *factory) awaitRequested(ctx context.Context, s Streams, contracts *client.Client, ref client.GuestRef) (client.GuestRef, error) {
	switch g := ref.(type) {
	case client.DeclaredGuest:
		if g.Deployment.AwaitsGuest(g.Contract) {
			d, err := f.awaitGuest(ctx, s, g.Deployment, g.Contract)
			return client.DeclaredGuest{Deployment: d, Contract: g.Contract}, err
		}
	case client.DirectGuest:
		if !client.RequestEnded(g.ComputeContract) {
			fmt.Fprintf(s.Err, "Waiting for the guest of %s. To see the progress, run: kubectl describe computecontract/%s\n", g, g.ComputeContract.Name)
			cc, err := contracts.AwaitContract(ctx, g.ComputeContract.Name, client.RequestEnded)
			if ctx.Err() != nil {
				return nil, &exit{code: 1} // interrupted by the user
			}
			return client.DirectGuest{ComputeContract: cc}, err
		}
	}
	return ref, nil
}

// awaitGuest waits until a contract has a guest or can no longer get one, and returns the current deployment.
func (f *factory) awaitGuest(ctx context.Context, s Streams, d *client.Deployment, contract string) (*client.Deployment, error) {
	c, err := f.client()
	if err != nil {
		return nil, err
	}
	fmt.Fprintf(s.Err, waitingForGuest, contract, d.Arg())
	if err := c.AwaitGuest(ctx, d, contract); err != nil {
		if ctx.Err() != nil {
			return nil, &exit{code: 1} // interrupted by the user
		}
		return nil, err
	}
	return c.Deployment(ctx, d.Target)
}

// printLiveLog prints the log from the guest, whose ComputeContract has the given name.
func printLiveLog(ctx context.Context, c *client.Client, s Streams, g client.GuestRef, name string, follow bool) error {
	command := "infra-guest log"
	if follow {
		command += " --follow"
	}
	return guestaccess.CopyLiveLog(ctx, c, name, s.Out, func(w io.Writer) (bool, error) {
		s.Out = w
		err := printGuestLog(ctx, c, s, g, command)
		e, ok := errors.AsType[*exit](err)
		return ok && e.code == sshFailed, err
	})
}

func printGuestLog(ctx context.Context, c *client.Client, s Streams, g client.GuestRef, command string) error {
	return loggedIn(ctx, c, g, func(l *sshLogin) error {
		args := append(l.options(), "--", l.Address, command)
		s.In = nil
		return s.run(ctx, "ssh", args)
	})
}

// printStoredLog prints the log that the requester has stored in the API server.
func printStoredLog(ctx context.Context, c *client.Client, g client.GuestRef, cc *v1alpha1.ComputeContract, s Streams) error {
	log, err := guestaccess.StoredLog(ctx, c, g)
	switch {
	case err != nil:
	case len(log) == 0:
		_, err = fmt.Fprintln(s.Err, guestaccess.NoLog(cc))
	default:
		_, err = s.Out.Write(log)
	}
	return err
}

// printSharedLog prints a log for a user who may not read ComputeContracts. Until a log is stored, it is only in the guest.
func printSharedLog(ctx context.Context, c *client.Client, s Streams, g client.DeclaredGuest, name string, follow bool) error {
	log, err := guestaccess.StoredLog(ctx, c, g)
	switch {
	case err != nil:
	case len(log) > 0:
		_, err = s.Out.Write(log)
	case g.Deployment.PhaseOf(g.Contract) == v1alpha1.ContractPhaseDeployed && g.Deployment.Declared(g.Contract).UserData != "":
		err = printLiveLog(ctx, c, s, g, name, follow)
	case view.IsFinal(g.Deployment.PhaseOf(g.Contract)) && g.Deployment.Declared(g.Contract).UserData != "":
		_, err = fmt.Fprintln(s.Err, "No log: the user data has produced no output, or the guest ended before the controller could store its log")
	default:
		_, err = fmt.Fprintln(s.Err, "No log: the guest has no user data, or it has produced no output yet")
	}
	return err
}
