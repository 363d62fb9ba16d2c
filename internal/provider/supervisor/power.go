package supervisor

import (
	"context"
	"os"
	"path/filepath"
	"time"

	agent "socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// kill ends the guest if it is still running, and waits until nothing can write to its disk.
func (g *guest) kill() error {
	defer g.step("process")
	if err := g.running().end(0); err != nil {
		return err
	}
	return g.awaitUnlocked()
}

// powerOff shuts the guest down, and records whether it had to be killed after the grace period.
func (g *guest) powerOff(ctx context.Context, grace time.Duration) error {
	began := time.Now()
	if err := g.running().shutDown(ctx, grace); err != nil {
		return err
	}
	if time.Since(began) >= grace {
		g.record.Killed = true
		if err := g.write(); err != nil {
			return err
		}
	}
	return g.kill()
}

// beginBoot stops the process of the previous boot, and discards that boot's power-off report. As
// its last step, it writes the new boot counter to the guest's record. If the controller crashes
// earlier, the record still shows the previous boot. The old report therefore cannot be mistaken
// for a report of the new boot.
func (g *guest) beginBoot(ctx context.Context, boot int64, grace time.Duration) error {
	if err := g.running().shutDown(ctx, grace); err != nil {
		return err
	}
	if err := g.kill(); err != nil {
		return err
	}
	if err := g.removeReportedEnd(); err != nil {
		return err
	}
	// An explicit start is not a crash, so it resets the backoff.
	g.record.Boot, g.record.Process, g.record.StartedAt, g.record.Short = boot, nil, time.Time{}, 0
	g.record.End = nil
	return g.write()
}

func (g *guest) removeReportedEnd() error {
	if err := os.RemoveAll(filepath.Join(g.state(), agent.EndFile)); err != nil {
		return err
	}
	if err := atomicfile.Sync(g.state()); err != nil && !os.IsNotExist(err) {
		return err
	}
	return nil
}

// keepsPoweredOff reports whether a guest that powers itself off becomes Stopped instead of Ended.
func keepsPoweredOff(l *provider.Ledger) bool {
	if l == nil || l.Plan == nil || l.Deleting {
		return false
	}
	phase, _ := l.PoweredOff()
	return phase == v1alpha1.GuestStopped
}

// consumePowerOff removes a Stopped guest's power-off report from the state directory, and saves
// the report in the guest's record. This protects the guest after a downgrade. An older version of
// this program has no power states. If it found the report, it would end the guest and delete the
// disk.
//
// The guest's state does not change, so no fencing token is required.
func (at deploymentDir) consumePowerOff(ctx context.Context, name string) error {
	unlock, err := lockFile(ctx, filepath.Join(at.dir, "lock"))
	if err != nil {
		return err
	}
	defer unlock()
	if l, err := at.ledger(); !keepsPoweredOff(l) {
		return err
	}
	g, err := at.guest(name)
	if err != nil {
		return err
	}
	if g.record.End = g.reportedEnd(); g.record.End == nil {
		return nil
	}
	if err := writeJSON(g.file(".json"), &g.record); err != nil {
		return err
	}
	return g.removeReportedEnd()
}

// dropPrecaution clears the ledger's StopOnPowerOff field if the plan does not set it. An undelete
// sets that field as a precaution, so that a power-off stops the guest instead of ending it. The
// field stays set if the guest has already powered itself off.
func (at deploymentDir) dropPrecaution(l *provider.Ledger, plan *provider.Plan) error {
	if !l.DropsPrecaution(plan) {
		return nil
	}
	g, err := at.guest(plan.Guests[0].Name)
	if err == nil && (g.record.Boot != l.Boot || g.ended() == nil) {
		l.StopOnPowerOff = false
	}
	return err
}
