package events

import (
	"context"
	"math/rand/v2"
	"time"

	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
)

// Stream contains the options that the streaming sources share. Only URL is required.
type Stream struct {
	// URL is the base URL of the PDS or the Jetstream server. It is required.
	URL string
	// Collections selects the operations to deliver. If it is empty, all operations are delivered.
	Collections []string
	// Latest returns a repository's latest commit from its PDS. If it is set, the source also polls
	// each subscribed repository, in case the stream omits it or is down. See atproto.LatestCommits.
	Latest func(ctx context.Context, did string) (atproto.Commit, error)
	// Dialer opens the connection. It defaults to pdsnet.NewDialer(false), which rejects private
	// addresses.
	Dialer pdsnet.Dialer
	// Clock is used for backoff. It defaults to the real clock.
	Clock clock.WithTicker
	// PingEvery is the interval between WebSocket pings. It defaults to 15 seconds.
	PingEvery time.Duration
	// ReadTimeout is how long a connection can be silent before it is closed. A pong counts as
	// activity. ReadTimeout defaults to three times PingEvery.
	ReadTimeout time.Duration
	// MinBackoff and MaxBackoff bound the delay between connection attempts, and default to 200 ms
	// and 4 seconds. After a PDS outage, Kubernetes watches receive no changes from the stream
	// until this delay has passed.
	MinBackoff, MaxBackoff time.Duration
}

func (s Stream) complete() (Stream, error) {
	host, err := pdsnet.NormalizeHost(s.URL)
	if err != nil {
		return s, err
	}
	s.URL = host
	if s.Dialer == nil {
		s.Dialer = pdsnet.NewDialer(false)
	}
	if s.Clock == nil {
		s.Clock = clock.RealClock{}
	}
	if s.PingEvery <= 0 {
		s.PingEvery = 15 * time.Second
	}
	if s.ReadTimeout <= 0 {
		s.ReadTimeout = 3 * s.PingEvery
	}
	if s.MinBackoff <= 0 {
		s.MinBackoff = 200 * time.Millisecond
	}
	if s.MaxBackoff <= 0 {
		s.MaxBackoff = 4 * time.Second
	}
	return s, nil
}

// backoff is a delay that starts at min and doubles up to max. It includes jitter, so that the
// server's replicas do not all reconnect at once after a PDS restart.
type backoff struct {
	min, max, next time.Duration
}

func (b *backoff) pause() time.Duration {
	d := max(b.next, b.min)
	b.next = min(2*d, b.max)
	return d/2 + rand.N(d)
}

func (b *backoff) reset() { b.next = 0 }
