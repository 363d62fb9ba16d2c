package requester

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// A dead guest is detected after at most one probe interval, three timeouts and two retry delays.
// Including jitter, this takes less than 100 seconds.
//
// By default, OpenSSH's PerSourcePenalties setting adds a penalty of one second for each connection
// that does not authenticate. Every delay between probes is longer than a second, so the penalties
// expire instead of adding up.
const (
	probeInterval = 45 * time.Second
	probeRetry    = 5 * time.Second
	probeTimeout  = 10 * time.Second
	probeFailures = 3
)

// prober reads the SSH banner of each guest periodically. Each guest has its own goroutine, so an
// unresponsive guest cannot delay other probes or the reconcile workers. The prober enqueues a
// contract in only two cases: the probe's result contradicts the contract's status, or the contract
// is waiting for the confirmation of a failure.
type prober struct {
	clock   clock.Clock
	probe   func(ctx context.Context, endpoint string) (guest.Maintenance, error)
	enqueue func(Key)
	running sync.WaitGroup

	mu      sync.Mutex // guards targets and their mutable fields
	targets map[Key]*probeTarget
}

type probeTarget struct {
	uid        types.UID
	generation int64 // a power request invalidates earlier results
	endpoint   string
	stop       context.CancelFunc

	reachable *bool // nil until there is a result
	reported  bool  // whether the status shows the guest as reachable

	mode         guest.Maintenance // from the latest result
	reportedMode string            // the reason of GuestBooted=False in the status, if any

	asked   bool     // whether the status waits for the confirmation of a failure
	failure *Failure // nil unless reachable is false
}

func (t *probeTarget) matches(c *v1alpha1.ComputeContract) bool {
	return t != nil && t.uid == c.UID && t.generation == c.Generation && t.endpoint == c.Status.Endpoint
}

func newProber(c clock.Clock, dialer pdsnet.Dialer, enqueue func(Key)) *prober {
	return &prober{clock: c, enqueue: enqueue, targets: map[Key]*probeTarget{}, probe: func(ctx context.Context, endpoint string) (guest.Maintenance, error) {
		ctx, cancel := context.WithTimeout(ctx, probeTimeout)
		defer cancel()
		return client.Probe(ctx, dialer.DialContext, endpoint)
	}}
}

// track starts or stops probing a contract's guest, depending on the contract's state. The contract
// is nil if it was deleted. Probing also stops when ctx ends.
func (p *prober) track(ctx context.Context, k Key, c *v1alpha1.ComputeContract) {
	wanted := c != nil && compute.HasGuest(c) && !expectedDown(&c.Status)
	p.mu.Lock()
	defer p.mu.Unlock()
	if t := p.targets[k]; t != nil && (!wanted || !t.matches(c)) {
		t.stop()
		delete(p.targets, k)
	}
	if !wanted {
		return
	}
	if p.targets[k] == nil {
		ctx, stop := context.WithCancel(ctx)
		t := &probeTarget{uid: c.UID, generation: c.Generation, endpoint: c.Status.Endpoint, stop: stop}
		p.targets[k] = t
		p.running.Go(func() { p.run(ctx, k, t) })
	}
	p.targets[k].reported = !compute.Unreachable(c)
	p.targets[k].reportedMode = ""
	if compute.BootFailed(c) {
		p.targets[k].reportedMode = condition(c.Status.Conditions, v1alpha1.ConditionGuestBooted).Reason
	}
	p.targets[k].asked = confirmationRequested(&c.Status)
}

// reachable returns the latest result for the contract's guest, or nil if there is none yet.
func (p *prober) reachable(k Key, c *v1alpha1.ComputeContract) *bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if t := p.targets[k]; t.matches(c) {
		return t.reachable
	}
	return nil
}

// maintenance returns the maintenance mode from the latest result for the contract's guest, if any.
func (p *prober) maintenance(k Key, c *v1alpha1.ComputeContract) guest.Maintenance {
	p.mu.Lock()
	defer p.mu.Unlock()
	if t := p.targets[k]; t.matches(c) {
		return t.mode
	}
	return ""
}

// failure returns the period in which all probes of the contract's guest have failed, or nil.
func (p *prober) failure(k Key, c *v1alpha1.ComputeContract) *Failure {
	p.mu.Lock()
	defer p.mu.Unlock()
	if t := p.targets[k]; t.matches(c) {
		return t.failure
	}
	return nil
}

func (p *prober) run(ctx context.Context, k Key, t *probeTarget) {
	delay, failures := rand.N(probeInterval), 0 // spreads the probes after a restart
	for {
		// Probes start on whole seconds, so that the process wakes up once for many of them.
		now := p.clock.Now()
		select {
		case <-ctx.Done():
			return
		case <-p.clock.After(now.Add(delay).Round(time.Second).Sub(now)):
		}
		delay = probeInterval
		mode, err := p.probe(ctx, t.endpoint)
		switch {
		case ctx.Err() != nil:
			return
		case err == nil:
			failures = 0
			p.record(k, t, true, mode)
		case failures+1 < probeFailures:
			failures++
			delay = probeRetry
		default:
			if p.record(k, t, false, "") {
				klog.FromContext(ctx).V(1).Info("Guest is unreachable", "object", klog.KObj(k), "err", err)
			}
		}
		delay += rand.N(delay*2/5) - delay/5
	}
}

// record stores a result, and reports whether the status has to change.
func (p *prober) record(k Key, t *probeTarget, reachable bool, mode guest.Maintenance) bool {
	p.mu.Lock()
	t.reachable, t.mode = &reachable, mode
	switch now := p.clock.Now(); {
	case reachable:
		t.failure = nil
	case t.failure == nil:
		t.failure = &Failure{Since: now, Last: now}
	default:
		t.failure = &Failure{Since: t.failure.Since, Last: now}
	}
	changed := t.reported != reachable || t.reportedMode != maintenanceReasons[mode] || t.asked
	p.mu.Unlock()
	if changed {
		p.enqueue(k)
	}
	return changed
}

// handler returns an event handler that updates the set of probed guests when ComputeContracts
// change.
func (p *prober) handler(ctx context.Context) cache.ResourceEventHandler {
	track := func(o any) {
		c := o.(*v1alpha1.ComputeContract)
		p.track(ctx, keyOfContract(c), c)
	}
	return cache.ResourceEventHandlerFuncs{
		AddFunc:    track,
		UpdateFunc: func(_, o any) { track(o) },
		DeleteFunc: func(o any) {
			p.track(ctx, keyOfContract(framework.LastKnown(o).(*v1alpha1.ComputeContract)), nil)
		},
	}
}
