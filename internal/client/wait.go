package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"

	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Await waits for each goal in order. If timeout is zero, it checks the goals only once. It
// returns the deployment that the reference names.
func (c *Client) Await(ctx context.Context, r Reference, goals []Goal, timeout time.Duration, warnings io.Writer) (Target, error) {
	d, err := c.FindDeclared(ctx, r)
	switch {
	case IsMistyped(err) && goals[0].Deleted:
		return r.Target, fmt.Errorf("%w; if the deployment may already be deleted, specify its type, as in %s/%s/%s", err, r.Kind.Singular, r.Name, r.Contract)
	case IsAbsent(err) && goals[0].Deleted:
		if IsUnchecked(err) {
			fmt.Fprintf(warnings, "Warning: %v\n", err)
		}
		return r.Target, nil
	case err != nil:
		return r.Target, err
	}
	return d.Target, c.awaitAll(ctx, d, goals, timeout)
}

func (c *Client) awaitAll(ctx context.Context, d *Deployment, goals []Goal, timeout time.Duration) error {
	t := d.Target
	for _, g := range goals {
		if err := g.check(d); err != nil {
			return err
		}
	}
	if timeout == 0 {
		for _, g := range goals {
			if !g.reached(d) {
				return fmt.Errorf("condition not met for %s", t.Plural())
			}
		}
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for _, g := range goals {
		g.Observe = func(_ context.Context, seen *Deployment) { d = seen } // The next goal must not be judged by an earlier version.
		err := c.AwaitGoal(ctx, d, g)
		if wait.Interrupted(err) || errors.Is(err, context.DeadlineExceeded) {
			return fmt.Errorf("timed out waiting for the condition on %s%s", t.Plural(), c.NotReadyReason(ctx, t))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// NotReadyReason returns text to append to an error message. The text is the message of the
// deployment's Ready=False condition, and any fault of an offer that explains it. It is empty if there is no such condition.
func (c *Client) NotReadyReason(ctx context.Context, t Target) string {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	d, err := c.Deployment(ctx, t)
	if err != nil {
		return ""
	}
	if ready := meta.FindStatusCondition(d.Status.Conditions, v1alpha1.ConditionReady); ready != nil && ready.Status == metav1.ConditionFalse {
		return ": " + printable.Line(ready.Message) + c.offerFaultLine(ctx, d)
	}
	return ""
}

// AwaitGoal waits until a deployment, of which the caller has read a version, reaches a goal.
func (c *Client) AwaitGoal(ctx context.Context, first *Deployment, g Goal) error {
	_, _, err := c.await(ctx, first, func(Progress) {}, func(ctx context.Context, d *Deployment, gone bool) (p Progress, err error) {
		if g.Observe != nil && !gone {
			g.Observe(ctx, d)
		}
		switch {
		case gone && (g.Deleted || g.guest): // A deleted deployment gets no guest.
			p.Ready = true
		case gone:
			err = notFound(d)
		case g.Custom != nil:
			p.Ready, err = g.Custom(d)
		case g.reached(d):
			p.Ready = true
		default:
			err = g.unreachable(d)
		}
		return p, err
	})
	return err
}

// AwaitGuest waits until a contract has a guest or can no longer get one.
func (c *Client) AwaitGuest(ctx context.Context, d *Deployment, contract string) error {
	return c.AwaitGoal(ctx, d, Goal{Contract: contract, guest: true})
}

// StageTimeout is how long a command waits for the controller to stage a contract.
const StageTimeout = 30 * time.Second

// AwaitStaged waits until the controller has seen that a contract is staged.
func (c *Client) AwaitStaged(ctx context.Context, g DeclaredGuest) error {
	ctx, cancel := context.WithTimeout(ctx, StageTimeout)
	defer cancel()
	if err := c.AwaitGoal(ctx, g.Deployment, Goal{Contract: g.Contract, phase: string(v1alpha1.ContractPhaseStaged)}); err != nil {
		return fmt.Errorf("contract %s is not Staged yet: check that the controller runs (%w)", g.Contract, err)
	}
	return nil
}

// AwaitContract polls a ComputeContract until done returns true.
func (c *Client) AwaitContract(ctx context.Context, name string, done func(*v1alpha1.ComputeContract) bool) (cc *v1alpha1.ComputeContract, err error) {
	err = Poll(ctx, ContractPollInterval, func(ctx context.Context) (bool, error) {
		if cc, err = c.ComputeContract(ctx, name); IsOutage(err) {
			return false, nil
		}
		return err == nil && done(cc), err
	})
	return cc, err
}

// RequestEnded reports whether a ComputeContract has stopped waiting for a guest. It has then
// either received a guest or can no longer get one.
func RequestEnded(cc *v1alpha1.ComputeContract) bool {
	return cc.Status.HeldAt != nil || cc.Status.Phase.Finished() || cc.Spec.Release
}
