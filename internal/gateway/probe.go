package gateway

import (
	"context"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest/client/httpprobe"
)

// probeInterval is the shortest pause between two attempts of a probe, and probeTimeout limits each of them.
const probeInterval, probeTimeout = 50 * time.Millisecond, 5 * time.Second

// A probe is a request that is repeated during an outage, from some time after its start.
type probe struct {
	after   time.Duration
	request string
}

// probes avoids the pages of a service, which can be slow. The second request is invalid, so an HTTP server refuses it
// itself, even if its application drops or delays every unknown path.
var probes = []probe{
	{0, "HEAD " + httpprobe.Path + " HTTP/1.1"},
	{time.Second / 4, "OPTIONS * HTTP/1.1\r\nContent-Length: none"},
}

// probeUntilAnswer returns the guest in which a service has given any HTTP answer, or the zero value when ctx ends.
func (g *Gateway) probeUntilAnswer(ctx context.Context, k serviceKey, o *outage, p probe) guestKey {
	for pause := p.after; ; pause = max(probeInterval, p.after) {
		select {
		case <-ctx.Done():
			return guestKey{}
		case <-time.After(pause):
		}
		if target := g.probeTarget(ctx, k.host); target != nil && target.answers(ctx, k, o, p) {
			return target.key
		}
	}
}

// probeTarget returns the guest that serves a host, or nil.
func (g *Gateway) probeTarget(ctx context.Context, host string) *guest {
	g.mu.Lock()
	defer g.mu.Unlock()
	contract := g.routes.guestFor(host)
	if contract == nil || g.guests == nil {
		return nil
	}
	target := g.guestOf(ctx, contract)
	target.site(host).proxy.Close() // An idle connection can lead to the previous process.
	return target
}

func (g *guest) answers(ctx context.Context, k serviceKey, o *outage, p probe) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	conn, err := g.dial(ctx, int(k.port))
	if err != nil {
		o.refused.Store(true)
		return false
	}
	return httpprobe.Send(ctx, conn, p.request, k.host) != 0
}
