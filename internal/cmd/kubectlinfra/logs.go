package kubectlinfra

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// maxStoredLog is the API server's limit for a stored log, in bytes.
const maxStoredLog = 1 << 20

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
				return client.NeverHeldError(g)
			}
			if err != nil {
				return err
			}
			if stopped := client.StoppedError(cc); stopped != nil && client.LogInGuest(cc) {
				return fmt.Errorf("the user data has not finished, so its log is only in the guest: %w", stopped)
			}
			if client.LogInGuest(cc) {
				return printLiveLog(cmd.Context(), c, s, g, name, follow)
			}
			if follow && cc.Status.HeldAt == nil {
				return client.NeverHeldError(g)
			}
			return printStoredLog(cmd.Context(), c, cc, s)
		},
		ValidArgsFunction: f.completeContracts(client.Infras, client.EphemeralInfras, client.ComputeContracts),
	}
	cmd.Flags().BoolVarP(&follow, "follow", "f", false, "Wait for a requested guest, and stream its log until the user data finishes.")
	cmd.Flags().BoolVar(&raw, "raw", false, "Print the log unchanged. By default, control characters are escaped.")
	return cmd
}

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
	fmt.Fprintf(s.Err, "Waiting for the guest of contract %s. To see the progress, run: kubectl infra tree %s\n", contract, d.Arg())
	if err := c.AwaitGuest(ctx, d, contract); err != nil {
		if ctx.Err() != nil {
			return nil, &exit{code: 1} // interrupted by the user
		}
		return nil, err
	}
	return c.Deployment(ctx, d.Target)
}

// printLiveLog prints the log from the guest. A job's guest can power off before or during the
// connection. In that case, printLiveLog reads the remaining output from the log that is stored for
// the named ComputeContract.
func printLiveLog(ctx context.Context, c *client.Client, s Streams, g client.GuestRef, name string, follow bool) error {
	printed, live := &prefix{}, s
	live.Out = io.MultiWriter(s.Out, printed)
	failure := printGuestLog(ctx, c, live, g, follow)
	if e, ok := errors.AsType[*exit](failure); !ok || e.code != sshFailed {
		return failure
	}
	stored, err := c.AwaitStoredLog(ctx, name)
	remainder, ok := bytes.CutPrefix(stored, printed.bytes)
	if err != nil || !ok || len(stored) == 0 {
		return failure
	}
	_, err = s.Out.Write(remainder)
	return err
}

// prefix is a writer that keeps the first bytes of a stream. The function printLiveLog records its
// output in a prefix, and checks that the stored log starts with those bytes. The writer keeps up
// to maxStoredLog+1 bytes. The extra byte makes the check fail if the output was too long for a
// stored log.
type prefix struct{ bytes []byte }

// Write implements io.Writer.
func (p *prefix) Write(b []byte) (int, error) {
	p.bytes = append(p.bytes, b[:min(len(b), maxStoredLog+1-len(p.bytes))]...)
	return len(b), nil
}

func printGuestLog(ctx context.Context, c *client.Client, s Streams, g client.GuestRef, follow bool) error {
	return loggedIn(ctx, c, g, func(l *sshLogin) error {
		args := append(l.options(), "--", l.Address, "infra-guest log")
		if follow {
			args[len(args)-1] += " --follow"
		}
		s.In = nil
		return s.run(ctx, "ssh", args)
	})
}

// printStoredLog prints the log that the requester has stored in the API server.
func printStoredLog(ctx context.Context, c *client.Client, cc *v1alpha1.ComputeContract, s Streams) error {
	log, err := c.StoredLog(ctx, cc.Name)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }() // A failure to close does not affect the output.
	n, err := io.Copy(s.Out, log)
	switch {
	case n > 0 || err != nil:
	case cc.Status.HeldAt == nil && cc.Status.Phase == v1alpha1.ComputeFailed:
		_, err = fmt.Fprintf(s.Err, "No log: ComputeContract %s failed before it had a guest: %s\n", cc.Name, printable.Line(cc.Status.Message))
	default:
		_, err = fmt.Fprintf(s.Err, "No log: the guest has no user data, or it has produced no output yet. ComputeContract %s is %s\n", cc.Name, cc.Status.Phase)
	}
	return err
}
