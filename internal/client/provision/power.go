package provision

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/fault"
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

// AwaitPower waits until the host has applied the power request of a contract. It warns of each obstacle, and of a remark of
// the host, such as that it had to cut the power. It returns the last version of the deployment.
func AwaitPower(ctx context.Context, c *client.Client, g client.DeclaredGuest, warn func(string)) (*client.Deployment, error) {
	want, warned := g.Deployment.Declared(g.Contract).Power(), map[string]bool{}
	warnOnce := func(key, message string) {
		if !warned[key] {
			warned[key] = true
			warn(printable.Line(message))
		}
	}
	d, err := c.AwaitEntry(ctx, g, client.Quiet(), func(_ context.Context, e *client.Entry) (client.Progress, error) {
		switch s := e.Status; {
		case s.Cause == v1alpha1.ReasonBackupFailed, slices.Contains(fault.RecordReasons, s.Cause):
			warnOnce(s.Cause, s.Message)
		case e.At(v1alpha1.StepStartingForBackup):
			warnOnce(string(s.Step), "the guest was off; "+compute.MessageBackupStart)
		}
		return powerProgress(e, want)
	})
	if err != nil {
		return d, err
	}
	if p, err := c.Pair(ctx, client.DeclaredGuest{Deployment: d, Contract: g.Contract}); err == nil && compute.PowerRemark(p.Current) != "" {
		warn(printable.Line(compute.PowerRemark(p.Current)))
	}
	return d, nil
}

func powerProgress(e *client.Entry, want v1alpha1.AwardPower) (client.Progress, error) {
	s, d := e.Status, e.Deployment
	off := slices.ContainsFunc(d.Status.Guests, func(g v1alpha1.ContractGuest) bool { return g.Contract == e.Contract && g.StopReason != "" })
	stops, inDowntime := want.PowerState == v1alpha1.PowerStopped, s.Move != nil && e.HasSuccessor() && s.Move.Step > 1 && !off
	switch c := d.Declared(e.Contract); {
	case c == nil || !d.HasGuest(e.Contract) && !d.AwaitsGuest(e.Contract):
		return client.Progress{}, fmt.Errorf("its guest has ended: %s", printable.Line(s.Message))
	case (c.Power().PowerState == v1alpha1.PowerStopped) != stops:
		return client.Progress{}, errors.New("somebody has changed its powerState in the meantime")
	case s.Obstacle == v1alpha1.ReasonPowerUnsupported, s.Obstacle == v1alpha1.ReasonSuspended:
		return client.Progress{}, errors.New(printable.Line(s.Message))
	case s.Obstacle == v1alpha1.ReasonFenced && s.Verdict == v1alpha1.VerdictFailed:
		return e.Until(false), nil
	case e.At(v1alpha1.StepChangingPower, v1alpha1.StepStartingForBackup):
		p := e.Until(false)
		p.Blocked = false // The stop continues without its backup after a while, and other failures do not keep it from succeeding.
		return p, nil
	case off && !stops:
		return client.Blocked(s.Message), nil
	}
	return e.Until(d.HasGuest(e.Contract) && off == stops && !inDowntime), nil
}

// AwaitServices waits until the checks of a project's running guest have a result. It returns an error unless they pass.
func AwaitServices(ctx context.Context, c *client.Client, g client.DeclaredGuest) error {
	_, err := c.AwaitEntry(ctx, g, client.Quiet(), client.Requested(func(_ context.Context, e *client.Entry) (client.Progress, error) {
		if e.Status.State == v1alpha1.GuestUnhealthy || !e.Deployment.HasGuest(e.Contract) {
			return client.Progress{}, errors.New(printable.Line(e.Status.Message))
		}
		return e.Until(e.At("", v1alpha1.StepComparingPorts)), nil
	}))
	if err != nil {
		return fmt.Errorf("the project's services do not work: %w", err)
	}
	return nil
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
