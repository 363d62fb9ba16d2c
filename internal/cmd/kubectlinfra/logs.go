package kubectlinfra

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"k8s.io/client-go/rest"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/api/meta"
	apiwait "k8s.io/apimachinery/pkg/util/wait"

	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// sshFailed is the exit code of ssh when the connection fails.
const sshFailed = 255

// maxStoredLog is the API server's limit for a stored log, in bytes.
const maxStoredLog = 1 << 20

// storedLogTimeout is how long to wait, after a guest disconnects, for its status to show that the
// user data has finished.
const storedLogTimeout = 5 * time.Second

// contractPollInterval is the interval between reads of a ComputeContract while waiting for it.
const contractPollInterval = 250 * time.Millisecond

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
			if follow {
				if g, err = f.awaitRequested(cmd.Context(), s, c, g); err != nil {
					return err
				}
			}
			name, err := g.computeContract()
			if err != nil {
				return err
			}
			cc, err := c.contract(cmd.Context(), name)
			if err != nil {
				return err
			}
			if stopped := stoppedError(cc); stopped != nil && logInGuest(cc) {
				return fmt.Errorf("the user data has not finished, so its log is only in the guest: %w", stopped)
			}
			if logInGuest(cc) {
				return printLiveLog(cmd.Context(), c, s, g, name, follow)
			}
			if follow && cc.Status.HeldAt == nil {
				return neverHeld(g)
			}
			return printStoredLog(cmd.Context(), c, cc, s)
		},
		ValidArgsFunction: f.completeContracts(infras, ephemeralInfras, computeContracts),
	}
	cmd.Flags().BoolVarP(&follow, "follow", "f", false, "Wait for a requested guest, and stream its log until the user data finishes.")
	cmd.Flags().BoolVar(&raw, "raw", false, "Print the log unchanged. By default, control characters are escaped.")
	return cmd
}

// neverHeld explains why a contract has no log to follow.
func neverHeld(g guestRef) error {
	var elsewhere error
	if declared, ok := g.(declaredGuest); ok {
		elsewhere = declared.d.managedElsewhere()
	}
	return cmp.Or(elsewhere, g.over(), fmt.Errorf("the request for %s was canceled before it had a guest", g))
}

// awaitRequested waits until a pending request for a guest succeeds or fails, and returns an
// up-to-date reference to the guest.
func (f *factory) awaitRequested(ctx context.Context, s Streams, contracts *client, ref guestRef) (guestRef, error) {
	switch g := ref.(type) {
	case declaredGuest:
		if g.d.awaitsGuest(g.contract) {
			d, err := f.awaitGuest(ctx, s, g.d, g.contract)
			return declaredGuest{d, g.contract}, err
		}
	case directGuest:
		if !requestEnded(g.cc) {
			fmt.Fprintf(s.Err, "Waiting for the guest of %s. To see the progress, run: kubectl describe computecontract/%s\n", g, g.cc.Name)
			cc, err := contracts.awaitContract(ctx, g.cc.Name, requestEnded)
			if ctx.Err() != nil {
				return nil, &exit{code: 1} // interrupted by the user
			}
			return directGuest{cc}, err
		}
	}
	return ref, nil
}

// requestEnded reports whether a ComputeContract has had a guest or can no longer get one.
func requestEnded(cc *v1alpha1.ComputeContract) bool {
	return cc.Status.HeldAt != nil || cc.Status.Phase.Finished() || cc.Spec.Release
}

// awaitContract polls a ComputeContract until done returns true.
func (c *client) awaitContract(ctx context.Context, name string, done func(*v1alpha1.ComputeContract) bool) (cc *v1alpha1.ComputeContract, err error) {
	err = apiwait.PollUntilContextCancel(ctx, contractPollInterval, true, func(ctx context.Context) (bool, error) {
		if cc, err = c.contract(ctx, name); isOutage(err) {
			return false, nil
		}
		return err == nil && done(cc), err
	})
	return cc, err
}

// awaitsGuest reports whether a contract is requested and is still waiting for its guest.
func (d *deployment) awaitsGuest(contract string) bool {
	requested := slices.ContainsFunc(d.spec.Contracts, func(c v1alpha1.Contract) bool {
		return c.Name == contract && c.State == v1alpha1.ContractRequested
	})
	if !requested || d.meta.DeletionTimestamp != nil || d.managedElsewhere() != nil {
		return false
	}
	superseded := slices.ContainsFunc(d.status.Requests, func(r v1alpha1.ContractRequest) bool { return r.Contract == contract && r.Superseded })
	phase := d.phaseOf(contract)
	return superseded || phase == "" || phase == v1alpha1.ContractPhaseStaged || phase == v1alpha1.ContractPhaseRequesting
}

// awaitGuest waits until a contract has a guest or can no longer get one, and returns the current deployment.
func (f *factory) awaitGuest(ctx context.Context, s Streams, d *deployment, contract string) (*deployment, error) {
	c, err := f.client()
	if err != nil {
		return nil, err
	}
	fmt.Fprintf(s.Err, "Waiting for the guest of contract %s. To see the progress, run: kubectl infra tree %s\n", contract, d.arg())
	if err := c.awaitOne(ctx, d.target, d.meta.UID, goal{contract: contract, guest: true}); err != nil {
		if ctx.Err() != nil {
			return nil, &exit{code: 1} // interrupted by the user
		}
		return nil, err
	}
	return c.deployment(ctx, d.target)
}

// logInGuest reports whether only the guest has the log. The requester stores the log when the
// user data has finished.
func logInGuest(cc *v1alpha1.ComputeContract) bool {
	c := meta.FindStatusCondition(cc.Status.Conditions, v1alpha1.ConditionConfigured)
	return cc.Status.Phase == v1alpha1.ComputeHeld && (c == nil || c.Reason == v1alpha1.ReasonUserDataRuns)
}

// printLiveLog prints the log from the guest. A job can power off before or during the connection. In
// that case, the rest of the output comes from the stored log of the named ComputeContract.
func printLiveLog(ctx context.Context, c *client, s Streams, g guestRef, name string, follow bool) error {
	printed, live := &prefix{}, s
	live.Out = io.MultiWriter(s.Out, printed)
	failure := printGuestLog(ctx, c, live, g, follow)
	if e, ok := errors.AsType[*exit](failure); !ok || e.code != sshFailed {
		return failure
	}
	stored, err := c.awaitStoredLog(ctx, name)
	remainder, ok := bytes.CutPrefix(stored, printed.bytes)
	if err != nil || !ok || len(stored) == 0 {
		return failure
	}
	_, err = s.Out.Write(remainder)
	return err
}

// prefix records the start of a stream. It keeps one byte more than a stored log can contain, so
// that a longer stream never matches a stored log.
type prefix struct{ bytes []byte }

// Write implements io.Writer.
func (p *prefix) Write(b []byte) (int, error) {
	p.bytes = append(p.bytes, b[:min(len(b), maxStoredLog+1-len(p.bytes))]...)
	return len(b), nil
}

func printGuestLog(ctx context.Context, c *client, s Streams, g guestRef, follow bool) error {
	return loggedIn(ctx, c, g, func(l *sshLogin) error {
		args := append(l.options(), "--", l.address, "infra-guest log")
		if follow {
			args[len(args)-1] += " --follow"
		}
		s.In = nil
		return s.run(ctx, "ssh", args)
	})
}

// printStoredLog prints the log that the requester has stored in the API server.
func printStoredLog(ctx context.Context, c *client, cc *v1alpha1.ComputeContract, s Streams) error {
	log, err := c.storedLog(ctx, cc.Name)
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

// storedLog opens the log that the requester has stored for a ComputeContract. The caller must
// close it.
func (c *client) storedLog(ctx context.Context, name string) (io.ReadCloser, error) {
	return c.logRequest(name).Stream(ctx)
}

// awaitStoredLog waits briefly until the log of a ComputeContract is stored, and returns the log.
func (c *client) awaitStoredLog(ctx context.Context, name string) ([]byte, error) {
	err := apiwait.PollUntilContextTimeout(ctx, contractPollInterval, storedLogTimeout, true, func(ctx context.Context) (bool, error) {
		cc, err := c.contract(ctx, name)
		return err == nil && !logInGuest(cc), err
	})
	if err != nil {
		return nil, err
	}
	return c.logRequest(name).DoRaw(ctx)
}

func (c *client) logRequest(name string) *rest.Request {
	return c.api.RESTClient().Get().Resource("computecontracts").Name(name).SubResource("log")
}
