package supervisor

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// A hand-over moves a running guest from a pool to a deployment. It has three steps. All of them
// run under the deployment's lock, after the fencing token has been checked against the
// deployment's ledger:
//
//  1. One rename moves the guest's directory, which contains its record. This step alone decides who owns
//     the guest, and it is never undone.
//  2. The record moves next to the directory, where the records of other guests are.
//  3. The seed is written, the running guest receives it, and record.Pooled is cleared.
//
// After a crash, the next Apply call continues with step 2 or 3, and Delete finds the guest in either state.

// guestOrPooled returns the guest of a deployment. If the guest does not exist yet, it takes one from a pool
// if possible.
func (p *Provider) guestOrPooled(ctx context.Context, at deploymentDir, planned *provider.PlannedGuest, l *provider.Ledger) (*guest, error) {
	g, err := at.guest(planned.Name)
	if err != nil {
		return nil, err
	}
	if isNew := g.record.Port == 0 && !g.record.Made; isNew && l.Boot == 0 && !l.Plan.Power.Off() {
		if err := p.takePooled(ctx, l.Workspace, provider.PooledGuestFor(planned), g.dir); err != nil {
			return nil, err
		}
		if err := g.read(); err != nil {
			return nil, err
		}
	}
	err = g.moveRecordOut()
	return g, err
}

// takePooled moves a ready guest from one of a workspace's pools to dir. It does nothing if no
// matching guest is ready, or if dir already exists.
func (p *Provider) takePooled(ctx context.Context, workspace string, wanted provider.PooledGuest, dir string) error {
	refs, err := p.Pools(ctx)
	refs = slices.DeleteFunc(refs, func(r provider.PoolRef) bool { return r.Workspace != workspace })
	if err != nil || len(refs) == 0 {
		return err
	}
	if found, err := exists(dir); found || err != nil {
		return err
	}
	unlock, err := p.lockPools(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	for _, r := range refs {
		ready, _, err := p.pooledGuests(p.poolDir(r))
		if err != nil { // A damaged pool must not block a guest that can boot without it.
			klog.FromContext(ctx).Error(err, "Failed to read a warm pool", "offer", r.Name)
		}
		i := slices.IndexFunc(ready, func(g *guest) bool { return *g.record.Pooled == wanted })
		if i < 0 {
			continue
		}
		if err := os.Rename(ready[i].dir, dir); err != nil {
			return err
		}
		p.delayRefill()
		klog.FromContext(ctx).Info("Took a guest from the warm pool", "offer", r.Name)
		p.step("disk")
		return atomicfile.Sync(filepath.Dir(ready[i].dir)) // moveRecordOut flushes the other directory.
	}
	return nil
}

// moveRecordOut moves a guest's record and log out of the guest's directory, and puts them next to
// that directory. It is called after the guest has left its pool.
func (g *guest) moveRecordOut() error {
	if !g.inside {
		return nil
	}
	if err := os.Rename(g.file(".log"), g.dir+".log"); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := os.Rename(g.file(".json"), g.dir+".json"); err != nil {
		return err
	}
	g.inside = false
	defer g.step("record")
	return atomicfile.Sync(filepath.Dir(g.dir))
}

// completeHandOver gives an identity to a guest that came from a pool. If the running guest does
// not accept the identity, completeHandOver stops the guest. The guest then restarts with the new
// seed.
func (p *Provider) completeHandOver(ctx context.Context, g *guest, desc *Guest) error {
	files, err := g.changedSeed(p.kind, desc)
	if err != nil {
		return err
	}
	if err := g.writeSeed(files); err != nil {
		return err
	}
	p.step("seed")
	if k, ok := p.kind.(Warmer); ok && g.running() != nil {
		err = k.HandOver(ctx, desc)
		p.step("process")
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if err != nil {
		klog.FromContext(ctx).Error(err, "Failed to hand over a running guest from the warm pool, restarting it", "guest", desc.Name)
		if err := g.running().shutDown(ctx, p.stopTimeout()); err != nil {
			return err
		}
		if err := g.kill(); err != nil {
			return err
		}
	}
	g.record.Pooled = nil
	return g.write()
}

const (
	// refillPause is how long the pools wait after a hand-over before they start another guest.
	// Without the pause, booting that guest would slow down the requester's first login.
	refillPause = 15 * time.Second
	// maxRefillPause limits how long consecutive hand-overs can extend that pause.
	maxRefillPause = time.Minute
)

// refillDelay is the period in which no pooled guest starts. It is reset to zero when a refill is
// allowed.
type refillDelay struct{ since, until time.Time }

func (p *Provider) delayRefill() {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.config.Clock.Now()
	if now.After(p.refill.until) {
		p.refill.since = now
	}
	p.refill.until = now.Add(refillPause)
}

func (p *Provider) mayRefill() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.config.Clock.Now()
	if now.Before(p.refill.until) && now.Sub(p.refill.since) < maxRefillPause {
		return false
	}
	p.refill = refillDelay{}
	return true
}
