package gateway

import (
	"context"
	"time"

	"socialweb.computer/infra-apiserver/internal/gateway/proxy"
)

// delivery decides whether a request is repeated. It implements [proxy.Observer].
type delivery struct {
	gateway  *Gateway
	ctx      context.Context
	stream   *stream
	deadline time.Time
	// harmless is true if the request has no side effects.
	harmless bool
	// sent counts the attempts that may have reached the service, and trials counts the trials that were due.
	sent, trials int
	// trialOf is the outage that the current attempt tests, or nil.
	trialOf *outage
	// repeat is true if the last attempt has written no response.
	repeat bool
}

// await holds a request, and returns nil when it is time for another attempt.
func (d *delivery) await(o *outage) *proxy.Error {
	var trial <-chan time.Time
	if d.harmless && d.sent < maxSent-1 { // One delivery remains for the end of the outage.
		trial = time.After(firstTrial << d.trials)
	} else if !d.harmless && d.trials == 0 {
		trial = time.After(d.gateway.quietTime)
	}
	d.trialOf, d.stream.pass = nil, guestKey{}
	select {
	case <-o.done:
		if d.stream.pass = o.answeredBy; o.answeredBy != (guestKey{}) {
			return nil
		}
	case <-trial:
		d.trials++
		// A failed trial loses a write, so a write has none during what is certainly a restart or a move.
		if contract := d.gateway.routes.guestFor(d.stream.host); contract != nil && (d.harmless || keyOf(contract) == o.guest && !o.refused.Load()) {
			d.trialOf, d.stream.pass = o, keyOf(contract)
		}
		return nil
	case <-time.After(time.Until(d.deadline)):
	case <-d.ctx.Done():
		return causeOf(d.ctx)
	}
	if d.gateway.routes.guestFor(d.stream.host) == nil {
		return errNoGuest
	}
	return proxy.ErrBadGateway
}

// settleTime returns how long a new connection must stay open before it gets the current attempt.
func (d *delivery) settleTime() time.Duration {
	if d.trialOf != nil && !d.harmless {
		return d.gateway.quietTime
	}
	return d.gateway.settleTime
}

func (d *delivery) Answered() {
	g, k := d.gateway, d.stream.service()
	g.mu.Lock()
	defer g.mu.Unlock()
	if known := g.services[k]; known == nil {
		g.services[k] = &service{guest: d.stream.guest.key}
	} else if d.trialOf != nil {
		g.endOutage(k, known, d.trialOf, d.stream.guest.key)
	}
}

func (d *delivery) Unanswered(sent bool) bool {
	g, k := d.gateway, d.stream.service()
	g.mu.Lock()
	defer g.mu.Unlock()
	known := g.services[k]
	if known == nil {
		return false
	}
	g.suspect(d.ctx, k, known)
	if sent {
		d.sent++
	}
	d.trialOf, d.stream.pass = nil, guestKey{}
	d.repeat = (d.harmless || !sent) && d.sent < maxSent && time.Now().Before(d.deadline)
	return d.repeat
}
