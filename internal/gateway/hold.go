package gateway

import (
	"context"
	"maps"
	"sync/atomic"
	"time"

	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// While a service restarts or its guest moves, the gateway holds the requests for it. A proxy in the guest, such
// as Docker's, can accept a connection before the service listens, so a failure does not show whether a request
// has arrived. After a failure or a change of the guest, requests with side effects therefore wait until the service answers.
//
// A service can also drop a single request, which looks the same at first. Any answer ends the hold: to one of the
// probes, or to a trial of a held request.
//
// The gateway holds requests because two versions of a service cannot run together. They would share one database
// and one port, which most Compose files do not allow.

const (
	// holdTimeout is the longest outage that visitors do not notice.
	holdTimeout = 30 * time.Second
	// firstTrial is how long a request is held before its first trial. The time doubles after each trial.
	firstTrial = time.Second / 2
	// quietTime replaces both firstTrial and settleTime for the only trial of a request with side effects.
	quietTime = time.Second
	// settleTime is how long such a proxy may take to close a connection for which it finds no service.
	settleTime = 20 * time.Millisecond
	// maxSent limits the deliveries of a request without side effects, because that request may crash the service.
	maxSent = 2
)

// serviceKey identifies the target of a route across guests.
type serviceKey struct {
	host, contract string
	port           int32
}

func (s *stream) service() serviceKey { return serviceKey{s.host, s.route.Contract, s.route.Port} }

// service is the state of a target that has answered. The gateway's lock guards it.
type service struct {
	// guest is the guest that answered last.
	guest guestKey
	// outage is nil while the service answers.
	outage *outage
}

// outage is a time in which a service's requests are held.
type outage struct {
	done chan struct{}
	// answeredBy is set before done is closed, unless the service has not answered in time.
	answeredBy guestKey
	stopProbes context.CancelFunc
	// guest is the guest that answered before, and refused is true once a probe could not connect.
	guest   guestKey
	refused atomic.Bool
}

// outageOf returns the outage of a service, or nil. It starts one if the contract, which can be nil, is not the one
// that answered last. The caller holds the lock.
func (g *Gateway) outageOf(ctx context.Context, k serviceKey, contract *v1alpha1.ComputeContract) *outage {
	known := g.services[k]
	if known == nil {
		return nil
	}
	if contract == nil || keyOf(contract) != known.guest {
		g.suspect(ctx, k, known)
	}
	return known.outage
}

func (g *Gateway) isDown(k serviceKey) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.services[k] != nil && g.services[k].outage != nil
}

// suspect starts an outage, unless the service has one. The caller holds the lock.
func (g *Gateway) suspect(ctx context.Context, k serviceKey, known *service) {
	if known.outage != nil || g.guests == nil {
		return
	}
	ctx, cancel := context.WithTimeout(klog.NewContext(g.lobby.ctx, klog.FromContext(ctx)), g.holdTimeout)
	o := &outage{done: make(chan struct{}), stopProbes: cancel, guest: known.guest}
	known.outage = o
	g.runner.Queue.Add(key{})
	for _, p := range probes {
		g.logins.Go(func() {
			answeredBy := g.probeUntilAnswer(ctx, k, o, p)
			g.mu.Lock()
			defer g.mu.Unlock()
			g.endOutage(k, known, o, answeredBy)
		})
	}
}

// endOutage releases the held requests, unless the outage has already ended. The caller holds the lock.
func (g *Gateway) endOutage(k serviceKey, known *service, o *outage, answeredBy guestKey) {
	if known.outage != o {
		return
	}
	known.outage, known.guest, o.answeredBy = nil, answeredBy, answeredBy
	if answeredBy == (guestKey{}) && g.services[k] == known {
		delete(g.services, k) // Later requests get their error at once.
	}
	o.stopProbes()
	close(o.done)
}

// forgetUnrouted drops the state of removed routes. The caller holds the lock.
func (g *Gateway) forgetUnrouted() {
	maps.DeleteFunc(g.services, func(k serviceKey, _ *service) bool {
		_, route, refusal := g.routes.find(k.host)
		return refusal != nil || route.Contract != k.contract || route.Port != k.port
	})
	maps.DeleteFunc(g.lobby.sites, func(_ string, s *site) bool { return s.idle() })
}
