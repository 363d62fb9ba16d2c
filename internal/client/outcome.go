package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/internal/model/fault"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// obstaclePatience is how long AwaitOutcome tolerates one obstacle of one contract, in total.
const obstaclePatience = 10 * time.Minute

// unobservedPatience is how long a controller may take to answer before AwaitOutcome mentions that.
const unobservedPatience = 2 * time.Second

// OutcomeError reports that a deployment has not reached its desired state, and will not reach it by itself.
type OutcomeError struct {
	// Deployment is the last version that was seen.
	Deployment *Deployment
	Cause      string
}

// Error implements the error interface.
func (e *OutcomeError) Error() string {
	return fmt.Sprintf("%s has failed: %s", e.Deployment.Arg(), printable.Line(e.Cause))
}

// causesInLog lists the causes that the log of a guest can explain.
var causesInLog = []string{
	v1alpha1.ReasonFailed, v1alpha1.ReasonUserDataFailed, v1alpha1.ReasonPrepareFailed, v1alpha1.ReasonEmergencyMode, v1alpha1.ReasonRescueMode,
	v1alpha1.ReasonReplacementFailed, v1alpha1.ReasonMoveFailed, v1alpha1.ReasonDeadlineExceeded, fault.ReasonJobFailed,
}

// Contract returns the contract whose log is the most likely to explain the failure, or "" if there is none.
func (e *OutcomeError) Contract() string {
	for _, explains := range []func(v1alpha1.GuestStatus) bool{
		func(g v1alpha1.GuestStatus) bool {
			return g.Verdict == v1alpha1.VerdictFailed && slices.Contains(causesInLog, g.Cause)
		},
		func(g v1alpha1.GuestStatus) bool { return g.Obstacle == v1alpha1.ReasonCheckFailed },
	} {
		if i := slices.IndexFunc(e.Deployment.Status.States, explains); i >= 0 {
			return e.Deployment.Status.States[i].Contract
		}
	}
	return ""
}

// CheckOutcome reports whether a deployment has reached its desired state. It returns an error if waiting is pointless.
func CheckOutcome(d *Deployment) (reached bool, err error) {
	health := model.HealthOf(d.Meta, d.Status)
	elsewhere := slices.IndexFunc(d.Status.States, func(g v1alpha1.GuestStatus) bool { return g.State == v1alpha1.GuestManagedElsewhere })
	switch {
	case health.Type == model.ConditionStalled:
		return false, &OutcomeError{d, health.Message}
	case health.Reason == v1alpha1.ReasonDeleting:
		return false, fmt.Errorf("%s is being deleted: to wait for that, add --for=delete", d.Arg())
	case elsewhere >= 0 && d.Status.ObservedGeneration == d.Meta.Generation:
		return false, fmt.Errorf("this installation does not execute %s, so it cannot know the outcome: %s", d.Arg(), printable.Line(d.Status.States[elsewhere].Message))
	}
	return health.Type == "", nil
}

// AwaitOutcome waits until the given version of a deployment, or a later one, has reached its desired state or has failed.
// It calls report whenever the reason for waiting changes, and returns the last version that it has seen.
func (c *Client) AwaitOutcome(ctx context.Context, first *Deployment, report func(message string)) (*Deployment, error) {
	var watched obstacles
	shown, answeredAt := "", time.Now()
	d, last, err := c.await(ctx, first, func(p Progress) {
		if p.cause != model.ReasonNotObserved {
			answeredAt = time.Now()
		} else if time.Since(answeredAt) < unobservedPatience {
			return
		}
		if p.Obstacle != shown {
			shown = p.Obstacle
			report(shown)
		}
	}, func(_ context.Context, d *Deployment, gone bool) (Progress, error) {
		if gone && model.Outcome(d.Status.Conditions) == nil {
			return Progress{}, fmt.Errorf("%s was deleted before its outcome could be read: to keep a job after its end, set ttlSecondsAfterFinished", d.Arg())
		}
		if reached, err := CheckOutcome(d); reached || err != nil {
			return Progress{Ready: reached}, err
		}
		health := model.HealthOf(d.Meta, d.Status)
		if d.Status.ObservedGeneration != d.Meta.Generation {
			health = model.Reconciling(model.ReasonNotObserved, view.MessageUnobserved)
		}
		return Progress{Obstacle: printable.Line(health.Message), cause: health.Reason}, watched.observe(d, time.Now())
	})
	if errors.Is(err, context.DeadlineExceeded) {
		err = &TimeoutError{last}
	}
	return d, err
}

type obstacle struct{ contract, reason string }

// obstacles adds up how long each obstacle has lasted, so that a retry does not reset its time.
type obstacles struct {
	lasted map[obstacle]time.Duration
	// present lists the obstacles at seenAt.
	present []obstacle
	seenAt  time.Time
}

// observe returns an error if an obstacle has lasted for obstaclePatience.
func (o *obstacles) observe(d *Deployment, now time.Time) error {
	if o.lasted == nil {
		o.lasted = map[obstacle]time.Duration{}
	}
	for _, key := range o.present {
		o.lasted[key] += now.Sub(o.seenAt)
	}
	o.present, o.seenAt = nil, now
	for _, g := range d.Status.States {
		words, key := fault.CauseNamed(g.Obstacle).Lasted, obstacle{g.Contract, g.Obstacle}
		if words == "" {
			continue
		}
		if o.present = append(o.present, key); o.lasted[key] >= obstaclePatience {
			return &OutcomeError{d, fmt.Sprintf("contract %s %s for ten minutes: %s", g.Contract, words, g.Message)}
		}
	}
	return nil
}
