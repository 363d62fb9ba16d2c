package supervisor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"k8s.io/apimachinery/pkg/util/validation"

	agent "socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// A kept disk is a guest's directory below keptDir. The directory contains keptFile, which
// describes the disk. Keeping a disk takes one rename, which moves the directory below keptDir.
// Undeleting it takes another rename, which moves the directory to a new deployment. Each rename is
// noted in the ledger in advance, so that the next provider call can complete an interrupted move.

var _ provider.Keeper = (*Provider)(nil)

// Keep implements provider.Keeper.
func (p *Provider) Keep(ctx context.Context, r provider.Ref, token int64, until time.Time) error {
	return p.end(ctx, r, token, func(at deploymentDir, l *provider.Ledger) error {
		if l.Undeleting() {
			if _, err := at.completeUndelete(l, nil); err != nil {
				return err
			}
		}
		g, err := at.keepable(l)
		if err == nil {
			l.BeginKeep(until, g != nil)
		}
		return err
	})
}

// keepable returns the guest whose disk can be kept. It returns nil unless the ledger has exactly
// one guest and that guest has a disk.
func (at deploymentDir) keepable(l *provider.Ledger) (*guest, error) {
	planned := l.OnlyGuest()
	if planned == nil {
		return nil, nil
	}
	g, err := at.guest(planned.Name)
	if err != nil {
		return nil, err
	}
	if found, err := exists(g.dir); err != nil || !found || !g.record.Made {
		return nil, err
	}
	return g, nil
}

// keepDisk keeps the disk of a deleted guest. It records that decision in the ledger, stops the
// guest and moves the disk. If the host's file system is full, keepDisk evicts other kept disks. It
// deletes the guest's disk only if no other kept disks remain.
func (p *Provider) keepDisk(ctx context.Context, at deploymentDir, l *provider.Ledger) error {
	for {
		err := p.moveToKept(ctx, at, l)
		if !isFull(err) {
			return err
		}
		if evicted, err := p.evict(ctx, 1); err != nil {
			return err
		} else if !evicted {
			break
		}
	}
	logEviction(ctx, l.Entry(p.config.Clock.Now()))
	l.KeptUntil = time.Time{}
	return at.recordDeletion(l)
}

func (p *Provider) moveToKept(ctx context.Context, at deploymentDir, l *provider.Ledger) error {
	if err := at.write(l); err != nil {
		return err
	}
	g, err := at.keepable(l)
	if g == nil { // An earlier call has moved the disk.
		return err
	}
	if err := p.halt(g); err != nil {
		return err
	}
	if err := g.moveRecordOut(); err != nil {
		return err
	}
	e := &keptEntry{KeptDisk: *l.Entry(p.config.Clock.Now()), Origin: g.record.Origin}
	if err := writeJSON(filepath.Join(g.dir, keptFile), e); err != nil {
		return err
	}
	p.step("entry")
	to := p.keptPath(e.Workspace, e.ID)
	if err := os.MkdirAll(filepath.Dir(to), 0o700); err != nil {
		return err
	}
	unlock, err := p.lockKept(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	defer p.keptChanged()
	return at.moveDisk(g.dir, to)
}

// halt shuts down a guest whose disk is about to be kept. If that takes too long and the Kind is a Flusher,
// the guest can still write its cached data before it is killed.
func (p *Provider) halt(g *guest) error {
	if _, err := g.running().signalAndWait(syscall.SIGTERM, agent.ShutdownTimeout); err != nil {
		return err
	}
	if k, ok := p.kind.(Flusher); ok {
		if err := g.running().endWith(k.FlushSignal()); err != nil {
			return err
		}
	}
	return g.kill()
}

// moveDisk renames a guest's directory durably. The caller must hold the lock of the kept disks.
func (at deploymentDir) moveDisk(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}
	defer at.step("disk")
	return errors.Join(atomicfile.Sync(filepath.Dir(to)), atomicfile.Sync(filepath.Dir(from)))
}

// Undelete implements provider.Keeper.
func (p *Provider) Undelete(ctx context.Context, d *provider.Deployment, token int64) error {
	return p.withLedger(ctx, d.Ref, token, func(at deploymentDir, l *provider.Ledger) error {
		done, err := l.BeginUndelete(d)
		if err == nil && !done {
			done, err = at.completeUndelete(l, d)
		}
		if err == nil && !done {
			if err = p.takeKept(ctx, at, l); err == nil {
				_, err = at.completeUndelete(l, d)
			}
		}
		if err != nil {
			return err
		}
		return at.write(l)
	})
}

// takeKept moves the kept disk that the ledger names to the deployment.
func (p *Provider) takeKept(ctx context.Context, at deploymentDir, l *provider.Ledger) error {
	if len(validation.IsDNS1123Label(l.KeptDisk)) > 0 { // It becomes a path element.
		return l.CheckKept(nil)
	}
	unlock, err := p.lockKept(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	from := p.keptPath(l.Workspace, l.KeptDisk)
	e, err := readEntry(from)
	if err != nil {
		return err
	}
	if err := l.CheckKept(e.disk()); err != nil {
		return err
	}
	if err := at.write(l); err != nil {
		return err
	}
	return at.moveDisk(from, filepath.Join(at.guests(), e.Plan.Guests[0].Name))
}

// completeUndelete finishes an undelete after the kept disk has been moved to the deployment. It
// writes the guest's record, and copies the disk's plan to the ledger. It returns false if the
// deployment has no such disk. The caller must write the ledger.
func (at deploymentDir) completeUndelete(l *provider.Ledger, d *provider.Deployment) (bool, error) {
	names, err := at.names()
	if err != nil || len(names) == 0 {
		return false, err
	}
	g := &guest{dir: filepath.Join(at.guests(), names[0]), step: at.step}
	e, err := readEntry(g.dir)
	if err != nil || e == nil {
		return false, err
	}
	if err := l.Inherit(&e.KeptDisk, d); err != nil {
		return false, fmt.Errorf("%s: %w", g.dir, err)
	}
	// Restore the boot counter that the guest had when it ended. As a result, the next Apply call
	// starts a new boot and discards any power-off report.
	g.record = record{Made: true, Boot: e.Boot, Origin: e.Origin}
	return true, g.write()
}
