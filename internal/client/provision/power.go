package provision

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Stop is the ContractEdit that shuts a guest down.
func Stop(_ *client.Deployment, c *v1alpha1.Contract) map[string]string {
	if c.PowerState == v1alpha1.PowerStopped {
		return nil
	}
	return map[string]string{"powerState": string(v1alpha1.PowerStopped)}
}

// Start is the ContractEdit that starts a stopped guest. If the guest has powered itself off, the
// contract's powerState is still Running. In that case, Start requests a restart instead.
func Start(d *client.Deployment, c *v1alpha1.Contract) map[string]string {
	poweredOff := slices.ContainsFunc(d.Status.Guests, func(g v1alpha1.ContractGuest) bool {
		return g.Contract == c.Name && g.StopReason == v1alpha1.ReasonPoweredOff
	})
	switch {
	case poweredOff:
		return Restart(d, c)
	case c.PowerState == v1alpha1.PowerStopped:
		return map[string]string{"powerState": string(v1alpha1.PowerRunning)}
	}
	return nil
}

// Restart is the ContractEdit that restarts a guest, or starts it if it is stopped.
func Restart(_ *client.Deployment, c *v1alpha1.Contract) map[string]string {
	fields := map[string]string{"restartToken": rand.Text()}
	if c.PowerState == v1alpha1.PowerStopped {
		fields["powerState"] = string(v1alpha1.PowerRunning)
	}
	return fields
}

// AwaitPower waits until a ComputeContract reports that a power request is applied. The host may
// add a message, for example to report that it had to cut the power. AwaitPower then calls warn
// with that message. It also warns if the request cannot reach the host.
func AwaitPower(ctx context.Context, c *client.Client, name string, want v1alpha1.AwardPower, warn func(string)) error {
	waiting := "no controller has responded; check that infra-controller is running"
	var warned, outage string
	var started bool
	err := client.Poll(ctx, 100*time.Millisecond, func(ctx context.Context) (bool, error) {
		cc, err := c.ComputeContract(ctx, name)
		switch {
		case apierrors.IsNotFound(err): // it may not have been created yet
			return false, nil
		case err != nil:
			return false, err
		case cc.Status.Phase.Finished() || cc.Spec.Release:
			return false, fmt.Errorf("its guest has ended: %s", printable.Line(cc.Status.Message))
		case cc.Spec.Power().PowerState != want.PowerState || cc.Spec.RestartToken != want.RestartToken:
			return false, nil
		}
		previous := outage
		outage = client.RecordsObstacle(cc)
		if outage != "" && outage != previous {
			warn(outage)
		}
		if !started && compute.StartedForBackup(cc) && want.PowerState == v1alpha1.PowerStopped {
			started = true
			warn("the guest was off; " + compute.MessageBackupStart)
		}
		applied := meta.FindStatusCondition(cc.Status.Conditions, v1alpha1.ConditionPowerApplied)
		switch {
		case applied == nil:
			if want == (v1alpha1.AwardPower{}) {
				return true, client.StoppedError(cc)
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
		failure := compute.DataFailure(cc.Status.Conditions, v1alpha1.ConditionBackedUp)
		if failure != nil && want.PowerState == v1alpha1.PowerStopped && failure.Reason != warned {
			warned = failure.Reason
			warn("the guest is backed up before it stops unless you pass --skip-backup, and reports " + printable.Line(failure.Reason+": "+failure.Message))
		}
		return applied.Status == metav1.ConditionTrue, nil
	})
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("timed out: %s", cmp.Or(outage, waiting))
	}
	return err
}

// AwaitServices waits until the checks of a project's running guest have a result. It returns an error unless they pass.
func AwaitServices(ctx context.Context, c *client.Client, name string) error {
	result := errors.New("the state of the project's services is unknown: see kubectl infra status")
	_ = client.Poll(ctx, client.ContractPollInterval, func(ctx context.Context) (bool, error) {
		cc, err := c.ComputeContract(ctx, name)
		if err != nil {
			return false, err
		}
		health := compute.Health(cc)
		if health == nil || health.Status == metav1.ConditionTrue || cc.Spec.PowerState == v1alpha1.PowerStopped {
			result = nil
			return true, nil
		}
		result = fmt.Errorf("the project's services do not work: %s", printable.Line(health.Message))
		return health.Status == metav1.ConditionFalse || compute.Departing(cc), nil
	})
	return result
}

// CheckStartable returns an error unless a contract has a guest, or is waiting for one.
func CheckStartable(d *client.Deployment, contract string) error {
	declared := d.Declared(contract)
	if declared == nil || d.AwaitsGuest(contract) || declared.State == v1alpha1.ContractRequested && d.HasGuest(contract) {
		return nil // ChangeContracts reports an unknown contract.
	}
	if ended := client.EndedError(d, contract); ended != nil {
		return ended
	}
	return fmt.Errorf("contract %s of %s has no guest: to get one, run kubectl infra request %s %[1]s; "+
		"to bring an ended guest back, run kubectl infra undelete %[3]s %[1]s", contract, d.Describe(), d.Arg())
}

// SkipStopBackup lets a guest stop without a backup. It waits until the ComputeContract has the request,
// because the instruction applies only to that request.
func SkipStopBackup(ctx context.Context, c *client.Client, name string) error {
	return client.Poll(ctx, 100*time.Millisecond, func(ctx context.Context) (bool, error) {
		cc, err := c.ComputeContract(ctx, name)
		switch {
		case err != nil || !compute.DeclaresData(cc) || compute.Departing(cc):
			return true, err
		case cc.Spec.PowerState != v1alpha1.PowerStopped:
			return false, nil
		}
		return true, c.Recovery().Instruct(ctx, name, v1alpha1.AnnotationSkipStopBackup, stopGeneration(cc))
	})
}

// checkPowerChange is like CheckAccount, for the contracts whose guests an edit starts, stops or restarts.
func checkPowerChange(ctx context.Context, c *client.Client, d *client.Deployment, edit ContractEdit, contracts []string) error {
	for _, name := range contracts {
		fields := edit(d, d.Declared(name))
		restarts := fields["restartToken"] != ""
		state := v1alpha1.PowerState(fields["powerState"])
		if !restarts && state == "" {
			continue
		}
		p, err := c.Pair(ctx, client.DeclaredGuest{Deployment: d, Contract: name})
		if err != nil || !p.Running() { // The edit does not require access to ComputeContracts.
			continue
		}
		stops := state == v1alpha1.PowerStopped
		if !restarts && stops == compute.Stopped(p.Current) { // The edit only withdraws a pending request.
			continue
		}
		if err := c.CheckAccount(ctx, p.Current); err != nil {
			return err
		}
	}
	return nil
}
