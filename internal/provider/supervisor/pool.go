package supervisor

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/validation"

	"socialweb.computer/infra-apiserver/pkg/provider"
)

const (
	// poolsDir has a subdirectory for each workspace, and each of those has a subdirectory for each
	// pool.
	poolsDir = "pools"
	// pooledFile is the base name of a pooled guest's record and log. Both files are inside the
	// guest's directory, so that one rename moves the whole guest.
	pooledFile = "pooled"
	// poolBootTimeout is how long a pooled guest may take to become ready before it is replaced.
	poolBootTimeout = 30 * time.Minute
)

var _ provider.Pooler = (*Provider)(nil)

// lockPools locks all pools. A caller that also needs a deployment's lock must acquire the
// deployment's lock first.
func (p *Provider) lockPools(ctx context.Context) (unlock func(), err error) {
	return lockFile(ctx, filepath.Join(p.config.Dir, "pools.lock"))
}

func (p *Provider) poolDir(r provider.PoolRef) deploymentDir {
	return deploymentDir{filepath.Join(p.config.Dir, poolsDir, r.Workspace, r.Name), p.step}
}

// Pools implements provider.Pooler.
func (p *Provider) Pools(context.Context) ([]provider.PoolRef, error) {
	dirs, err := fs.Glob(os.DirFS(p.config.Dir), poolsDir+"/*/*")
	var refs []provider.PoolRef
	for _, dir := range dirs {
		refs = append(refs, provider.PoolRef{Workspace: filepath.Base(filepath.Dir(dir)), Name: filepath.Base(dir)})
	}
	return refs, err
}

// SetPool implements provider.Pooler. Each pool boots one guest at a time.
func (p *Provider) SetPool(ctx context.Context, pool *provider.Pool) (provider.PoolStatus, error) {
	if len(validation.IsDNS1123Label(pool.Workspace))+len(validation.IsDNS1123Subdomain(pool.Name)) > 0 {
		return provider.PoolStatus{}, fmt.Errorf("%q is not a valid name for a pool", pool.Workspace+"/"+pool.Name)
	}
	if err := p.checkVolume(); err != nil {
		return provider.PoolStatus{}, err
	}
	wanted := pool.Guests
	refused := p.checkPool(ctx, pool)
	if refused != nil {
		wanted = nil
	}
	at := p.poolDir(pool.PoolRef)
	if found, err := exists(at.dir); err != nil || !found && len(wanted) == 0 {
		return provider.PoolStatus{}, errors.Join(refused, err)
	}
	unlock, err := p.lockPools(ctx)
	if err != nil {
		return provider.PoolStatus{}, p.diagnose(err)
	}
	defer unlock()
	state, err := p.trimPool(at, wanted)
	switch {
	case err != nil:
	case len(wanted) == 0:
		err = errors.Join(refused, os.RemoveAll(at.dir))
	case len(state.missing) > 0 && !state.booting && p.mayRefill():
		err = p.startPooled(ctx, at, state.missing[0])
	}
	return state.PoolStatus, p.diagnose(err)
}

// checkPool returns why the provider cannot run the guests of a pool, or nil.
func (p *Provider) checkPool(ctx context.Context, pool *provider.Pool) error {
	switch _, ok := p.kind.(Warmer); {
	case len(pool.Guests) == 0:
		return nil
	case !ok:
		return provider.ErrPoolUnsupported
	}
	return p.check(ctx)
}

// poolState is the state of a pool after trimPool has deleted its surplus guests.
type poolState struct {
	provider.PoolStatus
	// missing lists the wanted guests that do not exist.
	missing []provider.PooledGuest
	// booting is true if a guest exists but is not ready.
	booting bool
}

// trimPool deletes the guests that are not wanted or have failed. It prefers to keep ready guests. The caller
// must hold the pools' lock.
func (p *Provider) trimPool(at deploymentDir, wanted []provider.PooledGuest) (poolState, error) {
	state := poolState{missing: slices.Clone(wanted)}
	ready, others, err := p.pooledGuests(at)
	if err != nil {
		return state, err
	}
	var errs []error
	for n, g := range slices.Concat(ready, others) {
		i := -1
		if n < len(ready) || p.mayStillBoot(g) {
			i = slices.Index(state.missing, *g.record.Pooled)
		}
		switch {
		case i < 0:
			errs = append(errs, p.deletePooled(g))
			continue
		case n < len(ready):
			state.Ready++
		default:
			state.booting = true
			if k, ok := p.kind.(Inspector); ok && g.running() == nil {
				state.BootProblem = k.Inspect(g.dir).BootProblem
			}
		}
		state.missing = slices.Delete(state.missing, i, i+1)
	}
	return state, errors.Join(errs...)
}

// pooledGuests returns the guests of a pool in two lists: those that are ready to be handed over,
// and all others.
func (p *Provider) pooledGuests(at deploymentDir) (ready, others []*guest, err error) {
	names, err := at.names()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, nil, err
	}
	k, _ := p.kind.(Warmer)
	for _, name := range names {
		g, err := at.guest(name)
		if err != nil {
			return nil, nil, err
		}
		if k != nil && p.upToDate(g) && g.record.Process.alive() && k.Ready(g.dir) {
			ready = append(ready, g)
		} else {
			others = append(others, g)
		}
	}
	return ready, others, nil
}

// upToDate reports whether a pooled guest was fully started and has current seed files. The files
// are current if they match the provider's settings.
func (p *Provider) upToDate(g *guest) bool {
	if g.record.Pooled == nil || g.record.Process == nil {
		return false
	}
	changed, err := g.changedSeed(p.kind, p.describePooled(g))
	return err == nil && len(changed) == 0
}

// mayStillBoot reports whether to keep a pooled guest that is not ready. If the guest has exited,
// it is kept until its start is at least provider.Steady in the past. Otherwise the pool would boot
// a broken image in a tight loop.
func (p *Provider) mayStillBoot(g *guest) bool {
	age := p.config.Clock.Since(g.record.StartedAt)
	return p.upToDate(g) && (age.Abs() < provider.Steady || age < poolBootTimeout && g.record.Process.alive())
}

func (p *Provider) describePooled(g *guest) *Guest {
	size := g.record.Pooled
	desc := p.describe(g, &provider.PlannedGuest{Name: filepath.Base(g.dir), Image: size.Image, CPU: size.CPU, Memory: size.Memory, Storage: size.Storage})
	desc.Pooled = true
	return desc
}

// startPooled starts a guest in a pool. If the controller crashes during the call, trimPool later
// deletes the incomplete guest.
func (p *Provider) startPooled(ctx context.Context, at deploymentDir, wanted provider.PooledGuest) error {
	if problem := p.volumeProblem(); problem != nil {
		return problem
	}
	if err := p.checkStart(); err != nil {
		return err
	}
	if err := p.kind.Prepare(ctx, wanted.Image); err != nil {
		return err
	}
	g := &guest{dir: filepath.Join(at.guests(), "warm-"+strings.ToLower(rand.Text()[:16])), step: p.step, inside: true}
	g.record = record{Pooled: &wanted, Origin: strings.TrimPrefix(g.dir, p.config.Dir+"/")}
	if err := errors.Join(os.MkdirAll(filepath.Join(p.config.Dir, "ports"), 0o700), os.MkdirAll(at.guests(), 0o700)); err != nil {
		return err
	}
	if err := os.Mkdir(g.dir, 0o755); err != nil { //nolint:gosec // the guest may read it as another user
		return err
	}
	p.step("disk")
	if err := p.choosePorts(ctx, g, &provider.PlannedGuest{}); err != nil {
		return err
	}
	return p.run(ctx, at, g, p.describePooled(g))
}

// deletePooled deletes a guest that is in a pool. The caller must hold the pools' lock.
func (p *Provider) deletePooled(g *guest) error {
	if err := g.kill(); err != nil {
		return err
	}
	if err := p.freePortsOf(g.dir); err != nil {
		return err
	}
	defer p.step("disk")
	return os.RemoveAll(g.dir)
}

// deletePools deletes all pools and their guests.
func (p *Provider) deletePools() error {
	refs, err := p.Pools(p.ctx)
	for _, r := range refs {
		_, failed := p.SetPool(context.WithoutCancel(p.ctx), &provider.Pool{PoolRef: r})
		err = errors.Join(err, failed)
	}
	return err
}

// choosePortsOrEvict allocates the ports of a deployment's guest. If no port is free, it deletes
// pooled guests to free their ports.
func (p *Provider) choosePortsOrEvict(ctx context.Context, g *guest, planned *provider.PlannedGuest) error {
	for {
		err := p.choosePorts(ctx, g, planned)
		if code, _ := provider.CodeOf(err); code != provider.CodeNoRoom {
			return err
		}
		if evicted, failed := p.evictPooled(ctx); !evicted || failed != nil {
			return errors.Join(err, failed)
		}
	}
}

// evictPooled deletes one pooled guest, and reports whether there was one.
func (p *Provider) evictPooled(ctx context.Context) (bool, error) {
	refs, err := p.Pools(ctx)
	if err != nil || len(refs) == 0 {
		return false, err
	}
	unlock, err := p.lockPools(ctx)
	if err != nil {
		return false, err
	}
	defer unlock()
	for _, r := range refs {
		ready, others, err := p.pooledGuests(p.poolDir(r))
		if err != nil {
			return false, err
		}
		if guests := slices.Concat(others, ready); len(guests) > 0 {
			return true, p.deletePooled(guests[0])
		}
	}
	return false, nil
}
