package kubectlinfra

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"

	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// newStop returns `kubectl infra stop`.
func newStop(f *factory, s Streams) *cobra.Command {
	return newPower(f, s, verb{"stop", "stopped", "Shut down guests and keep their disks", stopFields})
}

// newStart returns `kubectl infra start`.
func newStart(f *factory, s Streams) *cobra.Command {
	return newPower(f, s, verb{"start", "started", "Start guests that were stopped or have powered themselves off", startFields})
}

// newRestart returns `kubectl infra restart`.
func newRestart(f *factory, s Streams) *cobra.Command {
	return newPower(f, s, verb{"restart", "restarted", "Restart guests with their disks, even if they do not respond", restartFields})
}

func stopFields(_ *deployment, c *v1alpha1.Contract) map[string]string {
	if c.PowerState == v1alpha1.PowerStopped {
		return nil
	}
	return map[string]string{"powerState": string(v1alpha1.PowerStopped)}
}

func startFields(d *deployment, c *v1alpha1.Contract) map[string]string {
	poweredOff := slices.ContainsFunc(d.status.Guests, func(g v1alpha1.ContractGuest) bool {
		return g.Contract == c.Name && g.StopReason == v1alpha1.ReasonPoweredOff
	})
	switch {
	case poweredOff:
		return restartFields(d, c)
	case c.PowerState == v1alpha1.PowerStopped:
		return map[string]string{"powerState": string(v1alpha1.PowerRunning)}
	}
	return nil
}

func restartFields(_ *deployment, c *v1alpha1.Contract) map[string]string {
	fields := map[string]string{"restartToken": rand.Text()}
	if c.PowerState == v1alpha1.PowerStopped {
		fields["powerState"] = string(v1alpha1.PowerRunning)
	}
	return fields
}

func newPower(f *factory, s Streams, v verb) *cobra.Command {
	block, timeout := true, 10*time.Minute
	m := &contractCommand{verb: v, Streams: s, await: func(ctx context.Context, c *client, d *deployment, contracts []string) error {
		if !block {
			return nil
		}
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		var errs []error
		for i := range d.spec.Contracts {
			contract := &d.spec.Contracts[i]
			request := slices.IndexFunc(d.status.Requests, func(r v1alpha1.ContractRequest) bool { return r.Contract == contract.Name })
			switch {
			case !slices.Contains(contracts, contract.Name):
			case request < 0 || contract.State != v1alpha1.ContractRequested:
				fmt.Fprintf(s.Err, "Warning: contract %s has no guest, so only its spec has changed; to get a guest, run kubectl infra request %s %s\n",
					contract.Name, d.arg(), contract.Name)
			default:
				warn := func(message string) { fmt.Fprintf(s.Err, "Warning: contract %s: %s\n", contract.Name, message) }
				if err := c.awaitPower(ctx, d.status.Requests[request].ComputeContract, contract.Power(), warn); err != nil {
					errs = append(errs, fmt.Errorf("the change is saved for all selected contracts, but contract %s was not %s: %w", contract.Name, v.done, err))
				}
			}
		}
		return errors.Join(errs...)
	}}
	cmd := m.command(f)
	cmd.Long = v.short + ".\n\nThe command changes powerState or restartToken in the named contracts. A stopped guest keeps its " +
		"addresses and stays rented. If a guest does not shut down in time, its host cuts the power, and stop prints a warning."
	cmd.Flags().BoolVar(&block, "wait", block, "Wait until the host has applied the change.")
	cmd.Flags().DurationVar(&timeout, "timeout", timeout, "The length of time to wait before giving up.")
	return cmd
}

// awaitPower waits until a ComputeContract reports that a power request is applied. If the host
// adds a message, for example that it had to cut the power, awaitPower passes the message to warn.
func (c *client) awaitPower(ctx context.Context, name string, want v1alpha1.AwardPower, warn func(string)) error {
	waiting := "no controller has responded; check that infra-controller is running"
	err := wait.PollUntilContextCancel(ctx, 100*time.Millisecond, true, func(ctx context.Context) (bool, error) {
		cc, err := c.contract(ctx, name)
		switch {
		case apierrors.IsNotFound(err): // it may not have been created yet
			return false, nil
		case err != nil:
			return false, err
		case cc.Status.Phase.Finished() || cc.Spec.Release:
			return false, fmt.Errorf("its guest has ended: %s", printable.Line(cc.Status.Message))
		case cc.Spec.Power() != want:
			return false, nil
		}
		applied := meta.FindStatusCondition(cc.Status.Conditions, v1alpha1.ConditionPowerApplied)
		switch {
		case applied == nil:
			if want == (v1alpha1.AwardPower{}) {
				return true, stoppedError(cc)
			}
			return false, nil
		case applied.ObservedGeneration != cc.Generation:
			return false, nil
		case applied.Reason == v1alpha1.ReasonPowerUnsupported, applied.Reason == v1alpha1.ReasonSuspended:
			return false, errors.New(printable.Line(applied.Message))
		}
		waiting = printable.Line(applied.Message)
		if applied.Status == metav1.ConditionTrue && waiting != "" {
			warn(waiting)
		}
		return applied.Status == metav1.ConditionTrue, nil
	})
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("timed out: %s", waiting)
	}
	return err
}

// stoppedError explains why a guest is not running, or returns nil if it is not stopped.
func stoppedError(cc *v1alpha1.ComputeContract) error {
	if c := meta.FindStatusCondition(cc.Status.Conditions, v1alpha1.ConditionGuestStopped); c != nil && c.Status == metav1.ConditionTrue {
		return errors.New(printable.Line(c.Message))
	}
	return nil
}
