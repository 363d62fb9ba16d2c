package supervisor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// Apply implements provider.Provider.
func (p *Provider) Apply(ctx context.Context, d *provider.Deployment, plan *provider.Plan, token int64) error {
	return p.withLedger(ctx, d.Ref, token, func(at deploymentDir, l *provider.Ledger) error { return p.apply(ctx, at, l, d, plan) })
}

func (p *Provider) apply(ctx context.Context, at deploymentDir, l *provider.Ledger, d *provider.Deployment, plan *provider.Plan) error {
	if err := l.BeginApply(d, plan); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Join(p.config.Dir, "ports"), 0o700); err != nil {
		return err
	}
	for i := range plan.Guests { // A plan with an unavailable image must not change anything.
		if l.KeptDisk != "" { // An undeleted guest must start even if its image is no longer available.
			continue
		}
		if err := p.kind.Prepare(ctx, plan.Guests[i].Image); err != nil {
			return err
		}
	}
	if err := at.dropPrecaution(l, plan); err != nil {
		return err
	}
	if err := p.recordPlan(ctx, at, l, d.Generation, plan); err != nil {
		return err
	}
	if err := p.check(ctx); err != nil {
		return err
	}
	errs := []error{p.removeOthers(ctx, at, plan)}
	for i := range plan.Guests {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err := p.ensure(ctx, at, &plan.Guests[i], l); err != nil {
			errs = append(errs, fmt.Errorf("guest %s: %w", plan.Guests[i].Name, err))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	l.Applied = true
	return at.write(l)
}

// ensure creates a guest, and starts or stops it to match the power state in the ledger. It does
// not start a guest that has powered itself off during the current boot.
func (p *Provider) ensure(ctx context.Context, at deploymentDir, planned *provider.PlannedGuest, l *provider.Ledger) error {
	g, err := p.guestOrPooled(ctx, at, planned, l)
	if err != nil {
		return err
	}
	disk, err := exists(g.dir)
	if err != nil || g.record.Made && !disk {
		return err // A lost disk is not recreated.
	}
	if l.Plan.Power.Off() {
		if err := g.powerOff(ctx, p.stopTimeout()); err != nil || l.KeptDisk == "" {
			return err
		}
		return p.choosePortsOrEvict(ctx, g, planned) // An undeleted guest is handed over without being started.
	}
	if g.record.Boot != l.Boot {
		if err := g.beginBoot(ctx, l.Boot, p.stopTimeout()); err != nil {
			return err
		}
	}
	if g.ended() != nil {
		return nil
	}
	if err := p.choosePortsOrEvict(ctx, g, planned); err != nil {
		return err
	}
	desc := p.describe(g, planned)
	desc.SSHAuthorizedKeys, desc.Boot, desc.Undeleted = l.Plan.SSHAuthorizedKeys, l.Boot, l.KeptDisk != ""
	if g.record.Pooled != nil {
		if err := p.completeHandOver(ctx, g, desc); err != nil {
			return err
		}
	}
	return p.run(ctx, at, g, desc)
}

// describe returns the description of a guest for the Kind, without the fields that come from a ledger.
func (p *Provider) describe(g *guest, planned *provider.PlannedGuest) *Guest {
	desc := &Guest{PlannedGuest: planned, Dir: g.dir, Address: p.config.Address, SSH: g.record.Port, Ports: g.record.Ports}
	if g.record.Origin != "" {
		desc.PoolName = filepath.Base(g.record.Origin)
	}
	return desc
}

// run writes a guest's seed files and starts the guest's process. It does nothing if the process is
// already running with the same seed files.
func (p *Provider) run(ctx context.Context, at deploymentDir, g *guest, desc *Guest) error {
	files, err := g.changedSeed(p.kind, desc)
	if err != nil {
		return err
	}
	running := g.running()
	if running == nil || len(files) > 0 {
		if err := p.checkStart(); err != nil {
			return err
		}
	}
	// The guest reads the seed only when it starts, so stop the guest before writing the seed. In
	// the opposite order, a crash of the controller could leave the guest running with the old
	// seed.
	if running != nil && len(files) > 0 {
		if err := running.shutDown(ctx, p.stopTimeout()); err != nil {
			return err
		}
		g.record.StartedAt, running = g.record.StartedAt.Add(-provider.Steady), nil
	}
	if err := g.writeSeed(files); err != nil {
		return err
	}
	p.step("seed")
	if !g.record.Made {
		if err := atomicfile.Sync(at.guests()); err != nil {
			return err
		}
		g.record.Made = true
	}
	if running != nil {
		if g.record.Process == nil || *g.record.Process != *running {
			g.record.Process, g.record.Starting = running, false
			return g.write()
		}
		return nil
	}
	if err := p.checkNoOtherServer(ctx, g); err != nil {
		return err
	}
	return g.start(p.kind.Command(desc), p.config.Clock.Now())
}

// removeOthers removes the guests that are not in the plan.
func (p *Provider) removeOthers(ctx context.Context, at deploymentDir, plan *provider.Plan) error {
	wanted := map[string]bool{}
	for i := range plan.Guests {
		wanted[plan.Guests[i].Name] = true
	}
	names, err := at.names()
	if err != nil {
		return err
	}
	for _, name := range names {
		if wanted[name] {
			continue
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err := p.remove(at, name); err != nil {
			return fmt.Errorf("guest %s: %w", name, err)
		}
	}
	return nil
}

// names returns the names of all guests that have a disk, a record or a log.
func (at deploymentDir) names() ([]string, error) {
	entries, err := os.ReadDir(at.guests())
	if err != nil {
		return nil, err
	}
	var out []string
	seen := map[string]bool{}
	for _, e := range entries {
		name := strings.TrimSuffix(strings.TrimSuffix(e.Name(), ".json"), ".log")
		if !seen[name] && !strings.HasPrefix(name, ".") {
			out = append(out, name)
		}
		seen[name] = true
	}
	return out, nil
}

// remove deletes a guest. It deletes the guest's record last, so that the next call can resume an interrupted
// removal.
func (p *Provider) remove(at deploymentDir, name string) error {
	g, err := at.guest(name)
	if err != nil {
		return err
	}
	if err := g.running().end(0); err != nil {
		return err
	}
	if err := g.awaitUnlocked(); err != nil {
		return err
	}
	p.step("process")
	if err := g.moveRecordOut(); err != nil { // The record must outlive the disk, because it identifies the owner of the SSH port.
		return err
	}
	if err := errors.Join(os.RemoveAll(g.dir), os.RemoveAll(g.dir+".log")); err != nil {
		return err
	}
	p.step("disk")
	if err := p.freePortsOf(g.dir); err != nil {
		return err
	}
	if g.record.Origin != "" {
		if err := p.freePortsOf(filepath.Join(p.config.Dir, g.record.Origin)); err != nil {
			return err
		}
	}
	defer p.step("record")
	return os.RemoveAll(g.dir + ".json")
}

// Delete implements provider.Provider.
func (p *Provider) Delete(ctx context.Context, r provider.Ref, token int64) error {
	return p.end(ctx, r, token, func(_ deploymentDir, l *provider.Ledger) error {
		l.BeginDelete()
		return nil
	})
}

// end deletes the guests of a deployment. It first calls the given function, which sets in the
// ledger whether a disk is kept.
func (p *Provider) end(ctx context.Context, r provider.Ref, token int64, decide func(deploymentDir, *provider.Ledger) error) error {
	return p.withLedger(ctx, r, token, func(at deploymentDir, l *provider.Ledger) error {
		err := decide(at, l)
		switch {
		case err != nil:
		case l.Entry(p.config.Clock.Now()) != nil:
			err = p.keepDisk(ctx, at, l)
		default:
			err = at.recordDeletion(l)
		}
		if err != nil {
			return err
		}
		if err := p.removeOthers(ctx, at, &provider.Plan{}); err != nil {
			return err
		}
		if err := p.freePortsOf(at.guests()); err != nil { // A crash can leave a port whose guest has no record.
			return err
		}
		l.Deleted, l.Plan = true, nil
		return errors.Join(os.RemoveAll(at.guests()), at.write(l))
	})
}
