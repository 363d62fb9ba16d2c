package guestlogin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const (
	loginTimeout = 20 * time.Second
	// MaxLoginDelay limits the time between two logins to a guest that does not accept them.
	MaxLoginDelay = 30 * time.Second
	// IdleTimeout is how long an unused connection stays open. It exceeds the default period of a check, and
	// the interval at which the delivery controller polls.
	IdleTimeout = 45 * time.Second
)

// Conn is a connection to a guest.
type Conn interface {
	// Done returns a channel that is closed when the connection has ended.
	Done() <-chan struct{}
	Close() error
}

// Guests is the pool that the controllers use.
type Guests = Pool[*client.Client]

// Pool owns each guest's control connection, the backoff of its logins, and its lock. It is safe for concurrent use.
type Pool[C Conn] struct {
	Locks
	// Dial opens a separate connection, which the caller closes. Use it for bulk data, which would delay a check.
	Dial func(context.Context, *v1alpha1.ComputeContract) (C, error)

	mu       sync.Mutex // guards controls, and the fields "users" and "idle" of its values
	controls map[identity]*control[C]
}

// identity changes if a connection would lead to another guest.
type identity struct {
	uid                types.UID
	endpoint, hostKeys string
}

type control[C Conn] struct {
	users int
	idle  *time.Timer

	// turn is a lock for the remaining fields. Unlike a mutex, it lets a caller give up during another caller's login.
	turn chan struct{}
	conn *C
	// Until retryAt, a caller that finds no open connection gets err.
	err                    error
	retryAt, troubledSince time.Time
	// generation is the newest one of the contract. A newer one, as after a restart of the guest, ends the backoff.
	generation int64
}

// Borrow returns the guest's control connection, and logs in if necessary. The caller must not close the
// connection, and calls release when it is done. An error is that of Dial, which may be from an earlier call.
func (p *Pool[C]) Borrow(ctx context.Context, c *v1alpha1.ComputeContract) (conn C, release func(), err error) {
	id := identity{c.UID, c.Status.Endpoint, strings.Join(c.Status.SSHHostKeys, "\n")}
	shared := p.use(id)
	release = sync.OnceFunc(func() { p.release(id, shared) })
	select {
	case shared.turn <- struct{}{}:
		conn, err = shared.open(ctx, c, p.Dial)
		<-shared.turn
	case <-ctx.Done():
		err = fmt.Errorf("%w: %w", client.ErrUnreachable, context.Cause(ctx))
	}
	if err != nil {
		release()
		return conn, nil, err
	}
	return conn, release, nil
}

func (p *Pool[C]) use(id identity) *control[C] {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.controls == nil {
		p.controls = map[identity]*control[C]{}
	}
	if p.controls[id] == nil {
		p.controls[id] = &control[C]{turn: make(chan struct{}, 1)}
	}
	shared := p.controls[id]
	if shared.users++; shared.idle != nil {
		shared.idle.Stop()
	}
	return shared
}

func (p *Pool[C]) release(id identity, shared *control[C]) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if shared.users--; shared.users > 0 {
		return
	}
	shared.idle = time.AfterFunc(IdleTimeout, func() {
		p.mu.Lock()
		unused := shared.users == 0 && p.controls[id] == shared
		if unused {
			delete(p.controls, id)
		}
		p.mu.Unlock()
		if unused {
			shared.close()
		}
	})
}

// Close closes the connections. Call it after all of them have been released.
func (p *Pool[C]) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, shared := range p.controls {
		shared.idle.Stop()
		shared.close()
	}
	p.controls = nil
}

func (s *control[C]) open(ctx context.Context, c *v1alpha1.ComputeContract, dial func(context.Context, *v1alpha1.ComputeContract) (C, error)) (none C, _ error) {
	if s.conn != nil && !Ended(*s.conn) {
		return *s.conn, nil
	}
	began := time.Now()
	switch {
	case c.Generation > s.generation || began.Sub(s.retryAt) > MaxLoginDelay:
		s.generation, s.troubledSince = max(s.generation, c.Generation), began
	case began.Before(s.retryAt):
		return none, s.err
	}
	s.close()
	limited, cancel := context.WithTimeout(ctx, loginTimeout)
	defer cancel()
	conn, err := dial(limited, c)
	if err != nil && errors.Is(ctx.Err(), context.Canceled) { // This failure says nothing about the guest.
		return none, err
	}
	// The delay also follows a success, because a guest can end each connection at once.
	s.retryAt = began.Add(min(max(began.Sub(s.troubledSince)/16, time.Second), MaxLoginDelay))
	s.err = cmp.Or(err, client.ErrUnreachable)
	if err != nil {
		klog.FromContext(ctx).V(2).Info("Failed to log in to the guest", "err", err)
		return none, err
	}
	s.conn = &conn
	return conn, nil
}

func (s *control[C]) close() {
	if s.conn != nil {
		_ = (*s.conn).Close() // No result depends on the connection.
		s.conn = nil
	}
}

// Ended reports whether a connection has ended.
func Ended(conn Conn) bool {
	select {
	case <-conn.Done():
		return true
	default:
		return false
	}
}
