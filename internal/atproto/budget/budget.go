package budget

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"
	"k8s.io/utils/clock"
	"k8s.io/utils/lru"

	"socialweb.computer/infra-apiserver/internal/telemetry/metrics"
	"socialweb.computer/infra-apiserver/internal/util/awake"
)

// Options configures a Budget. With the zero value, the Budget enforces only the limits that the
// PDS reports.
type Options struct {
	// Rate is the maximum number of requests per second. Zero means no limit. A hosted PDS allows
	// 3,000 requests in 5 minutes (10 per second) from one address.
	Rate float64
	// Burst is the number of requests that can be sent without waiting. It defaults to 10 times
	// Rate.
	Burst int
	// MaxWait is the longest time that a request waits in the queue. A request that would wait
	// longer fails with a RefusedError. It defaults to one second.
	MaxWait time.Duration
	// Clock defaults to the real clock.
	Clock clock.WithTicker
}

// Budget limits the requests from this process to one PDS host. All clients and event sources of
// the host share the Budget. Otherwise many workspaces could together exceed the PDS's limit for
// this server's IP address. After a 429 response, no request is sent until the PDS's limit resets.
// During that pause, requests fail immediately.
//
// Waiting requests are served round-robin by tenant. A tenant with a long queue delays other
// tenants by at most one round. An overload therefore rejects the requests of the busy tenant.
type Budget struct {
	host    string
	clock   clock.WithTicker
	limiter *rate.Limiter
	maxWait time.Duration

	// lead is a semaphore. The waiter that holds it runs the timer and dispatches requests for all
	// waiters.
	lead chan struct{}

	mu sync.Mutex // guards the fields below
	// queue contains the waiting requests. While the queue is not empty, b.turn holds the rate
	// limiter's reservation for the next request. That request can be sent at b.turnAt.
	queue  fairQueue
	turn   *rate.Reservation
	turnAt time.Time
	// paused stops all requests to the host after a 429.
	paused pause
	// accounts maps the DID of each account that wrote recently to its *WritePoints. If an account
	// is evicted from this cache, its next write is allowed. The response to that write adds the
	// account again.
	accounts *lru.Cache
}

// maxAccounts limits the number of accounts per host whose write points are cached.
const maxAccounts = 16384

// WritePoints is the state of an account's write limit, as last reported by the PDS.
type WritePoints struct {
	// Limit and Left are the total and remaining points of the most restrictive time window. The
	// reference PDS charges 3 points to create a record, 2 to update it and 1 to delete it. It
	// charges the points even if the write's swap condition fails.
	Limit, Left int
	// Reset is the time at which the window ends.
	Reset time.Time
	// paused stops this account's writes after a 429.
	paused pause
}

// SameWindow reports whether p and other describe the same window of the same rate limit. It
// tolerates a difference of one second, because the PDS rounds Reset to seconds.
func (p WritePoints) SameWindow(other WritePoints) bool {
	return p.Limit == other.Limit && p.Reset.Sub(other.Reset).Abs() <= time.Second
}

// New returns a Budget for a host. The host is a base URL that pdsnet.NormalizeHost has normalized.
func New(host string, o Options) *Budget {
	b := &Budget{host: host, clock: o.Clock, maxWait: o.MaxWait, lead: make(chan struct{}, 1), accounts: lru.New(maxAccounts)}
	if b.clock == nil {
		b.clock = clock.RealClock{}
	}
	if b.maxWait <= 0 {
		b.maxWait = time.Second
	}
	if o.Rate > 0 {
		burst := o.Burst
		if burst <= 0 {
			burst = max(1, int(o.Rate*10))
		}
		b.limiter = rate.NewLimiter(rate.Limit(o.Rate), burst)
	}
	return b
}

// PausedUntil returns the end of the pause that follows a 429, or the zero time if requests are not
// paused.
func (b *Budget) PausedUntil() time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !awake.Reached(b.paused.until, b.clock.Now()) {
		return b.paused.until
	}
	return time.Time{}
}

// WritePoints returns the account's write limit as the PDS last reported it. It returns false if
// the PDS reported no limit or the window has ended.
func (b *Budget) WritePoints(did string) (WritePoints, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	p := b.account(did)
	if p == nil || p.Limit == 0 || awake.Reached(p.Reset, b.clock.Now()) {
		return WritePoints{}, false
	}
	return *p, true
}

// WritesUnlimited reports whether the account seems to have no write limit. It returns true if the
// PDS has responded to at least one of the account's writes and has never reported a limit.
func (b *Budget) WritesUnlimited(did string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	p := b.account(did)
	return p != nil && p.Limit == 0
}

// account returns the cached write points of an account, or nil. The caller must hold b.mu.
func (b *Budget) account(did string) *WritePoints {
	p, _ := b.accounts.Get(did)
	known, _ := p.(*WritePoints)
	return known
}

// Acquire waits until r can be sent. It returns a RefusedError if requests are paused or the wait
// would exceed MaxWait. Any other error means that ctx is done.
func (b *Budget) Acquire(ctx context.Context, r Request) error {
	if err := b.blocked(r); err != nil || b.limiter == nil {
		return err
	}
	w, err := b.enqueue(r.flow(ctx), r.line())
	if w == nil {
		return err
	}
	if err := b.wait(ctx, w); err != nil {
		return err
	}
	return b.blocked(r) // a 429 may have arrived during the wait
}

// blocked returns a RefusedError if a pause after a 429 response applies to r. Otherwise it returns
// nil.
func (b *Budget) blocked(r Request) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := b.clock.Now()
	wait, why := awake.Remaining(b.paused.until, now), metrics.RefusedHost
	if r.Write {
		if p := b.account(r.Account); p != nil && awake.Remaining(p.paused.until, now) > wait {
			wait, why = awake.Remaining(p.paused.until, now), metrics.RefusedAccount
		}
	}
	if wait > 0 {
		return b.refuse(wait, why)
	}
	return nil
}

func (b *Budget) refuse(wait time.Duration, why string) error {
	metrics.PDSRefused(why)
	return &RefusedError{Host: b.host, RetryAfter: max(wait, time.Second)}
}

// Observe updates the budget from the response to r. The effect of a 429 response depends on the
// request:
//
//   - After a write, the account's writes are paused.
//   - After a session call, nothing is paused, because atproto.PasswordAuth has its own backoff.
//   - After any other request, all requests to the host are paused.
func (b *Budget) Observe(r Request, status int, h http.Header) {
	limit, left, limited := pointsOf(h)
	if r.Write && !limited && status != http.StatusOK && status != http.StatusTooManyRequests {
		return
	}
	now := b.clock.Now()
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case r.Write:
		p := b.account(r.Account)
		if p == nil {
			p = &WritePoints{}
			b.accounts.Add(r.Account, p)
		}
		if reset, ok := resetOf(h, now); ok && limited {
			if !awake.Reached(p.Reset, now) && p.SameWindow(WritePoints{Limit: limit, Reset: reset}) {
				left = min(left, p.Left) // responses can arrive out of order
			}
			p.Limit, p.Left, p.Reset = limit, left, reset
		}
		p.paused.observe(status, h, now)
	case !strings.HasPrefix(r.Method, "com.atproto.server."):
		b.paused.observe(status, h, now)
	}
}
