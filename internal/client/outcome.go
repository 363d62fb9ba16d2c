package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// obstaclePatience is how long AwaitOutcome tolerates one obstacle of one contract, in total.
const obstaclePatience = 10 * time.Minute

// obstacleWords describes each value of GuestStatus.Obstacle.
var obstacleWords = map[string]string{
	v1alpha1.ReasonCheckFailed:      "has failed its checks",
	v1alpha1.ReasonGuestUnreachable: "has had an unreachable guest",
	v1alpha1.ReasonConnectionFailed: "has been unable to use its connections",
	v1alpha1.ReasonNotDelivered:     "has not accepted its SSH keys or connections",
	v1alpha1.ReasonNoHost:           "has found no host",
	v1alpha1.ReasonSecretMissing:    "has lacked a Secret",
}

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

// Contract returns the contract whose log is the most likely to explain the failure, or "" if there is none.
func (e *OutcomeError) Contract() string {
	failed := []v1alpha1.GuestState{v1alpha1.GuestFailed, v1alpha1.GuestUserDataFailed, v1alpha1.GuestBootFailed}
	outcome := model.Outcome(e.Deployment.Status.Conditions)
	for _, explains := range []func(v1alpha1.GuestStatus) bool{
		func(g v1alpha1.GuestStatus) bool {
			return slices.Contains(failed, g.State) || g.Reason == v1alpha1.ReasonReplacementFailed || g.Move != nil && g.Move.Blocked
		},
		func(g v1alpha1.GuestStatus) bool { return g.Obstacle == v1alpha1.ReasonCheckFailed },
		func(g v1alpha1.GuestStatus) bool { return outcome != nil && g.State == v1alpha1.GuestEnding },
		func(g v1alpha1.GuestStatus) bool { return outcome != nil && g.State != v1alpha1.GuestStaged },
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
// It calls progress whenever the reason for waiting changes, and returns the last version that it has seen.
func (c *Client) AwaitOutcome(ctx context.Context, first *Deployment, progress func(message string)) (last *Deployment, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watched := obstacles{clock: clock.RealClock{}, expire: cancel, lasted: map[obstacle]time.Duration{}}
	defer watched.stop()
	var shown string
	judge := func(d *Deployment) (bool, error) {
		if d.Meta.UID != first.Meta.UID {
			return false, fmt.Errorf("%s was deleted and created again before it had an outcome", d.Arg())
		}
		if d.Meta.Generation < first.Meta.Generation {
			return false, nil // The watch can start at a replica that has not seen the edit.
		}
		last = d
		if reached, err := CheckOutcome(d); reached || err != nil {
			return reached, err
		}
		watched.observe(d)
		if message := printable.Line(model.HealthOf(d.Meta, d.Status).Message); message != shown {
			shown = message
			progress(message)
		}
		return false, nil
	}
	if reached, err := judge(first); reached || err != nil {
		return first, err
	}
	err = c.AwaitGoal(ctx, first.Target, first.Meta.UID, Goal{Custom: judge})
	if failure, expired := errors.AsType[*OutcomeError](context.Cause(ctx)); expired && err != nil {
		return last, failure
	}
	if apierrors.IsNotFound(err) {
		return last, fmt.Errorf("%s was deleted before its outcome could be read: to keep a job after its end, set ttlSecondsAfterFinished", first.Arg())
	}
	return last, err
}

type obstacle struct{ contract, reason string }

// obstacles adds up how long each obstacle has lasted, so that a retry does not reset its time.
type obstacles struct {
	clock  clock.WithDelayedExecution
	expire context.CancelCauseFunc
	lasted map[obstacle]time.Duration
	// timers has an entry for each obstacle that was present at seenAt.
	timers map[obstacle]clock.Timer
	seenAt time.Time
}

func (o *obstacles) observe(d *Deployment) {
	o.stop()
	o.timers, o.seenAt = map[obstacle]clock.Timer{}, o.clock.Now()
	for _, g := range d.Status.States {
		words, known := obstacleWords[g.Obstacle]
		if !known {
			continue
		}
		key := obstacle{g.Contract, g.Obstacle}
		failure := &OutcomeError{d, fmt.Sprintf("contract %s %s for ten minutes: %s", g.Contract, words, model.HealthOf(d.Meta, d.Status).Message)}
		o.timers[key] = o.clock.AfterFunc(obstaclePatience-o.lasted[key], func() { o.expire(failure) })
	}
}

func (o *obstacles) stop() {
	for key, timer := range o.timers {
		timer.Stop()
		o.lasted[key] += o.clock.Since(o.seenAt)
	}
}
