package backlog

import (
	"sync"
	"time"

	"socialweb.computer/infra-apiserver/internal/telemetry/metrics"
)

// Unpublished are the objects in the publisher's queue, with when each got there.
// An object leaves once its record's status is the object's, or can't become it
// for now: one that is tried again stays.
type Unpublished[K comparable] struct {
	mu         sync.Mutex // guards what follows
	publishing bool
	since      map[K]time.Time
}

// Begin says that this replica publishes; end that it doesn't any more.
func (u *Unpublished[K]) Begin() (end func()) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.publishing, u.since = true, map[K]time.Time{}
	return func() {
		u.mu.Lock()
		defer u.mu.Unlock()
		u.publishing, u.since = false, nil
	}
}

// Add notes a change. One that comes while another of the same object waits shares
// its write.
func (u *Unpublished[K]) Add(i K, now time.Time) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if _, waits := u.since[i]; waits {
		metrics.Coalesced()
	} else if u.since != nil {
		u.since[i] = now
	}
}

// Take forgets an object that is looked at now, and returns since when it waited:
// a change that comes from here on is not in what is read.
func (u *Unpublished[K]) Take(i K) (since time.Time) {
	u.mu.Lock()
	defer u.mu.Unlock()
	since = u.since[i]
	delete(u.since, i)
	return since
}

// Requeue notes that an object that was taken has to be tried again.
func (u *Unpublished[K]) Requeue(i K, since time.Time) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.since != nil {
		u.since[i] = since
	}
}

// Observe tells whether this replica publishes, how many objects wait, and for how
// long the first has.
func (u *Unpublished[K]) Observe(now time.Time) (publishing bool, waiting int, oldest time.Duration) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, since := range u.since {
		oldest = max(oldest, now.Sub(since))
	}
	return u.publishing, len(u.since), oldest
}

// Remounted are the workspaces in which the access to a repository changed: there may
// be statuses now that can be published.
type Remounted struct {
	// Token is there while there are any.
	Token chan struct{}

	mu         sync.Mutex // guards what follows
	wanted     bool       // somebody takes them: else they would be kept for ever
	workspaces map[string]bool
}

// NewRemounted has none, and nobody who takes them.
func NewRemounted() Remounted {
	return Remounted{Token: make(chan struct{}, 1), workspaces: map[string]bool{}}
}

// Begin is called by who takes them from now on, and looks at all workspaces first; end
// when nobody does any more.
func (r *Remounted) Begin() (end func()) {
	set := func(wanted bool) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.wanted = wanted
		clear(r.workspaces)
	}
	set(true)
	return func() { set(false) }
}

// Add one.
func (r *Remounted) Add(workspace string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.wanted {
		return
	}
	r.workspaces[workspace] = true
	select {
	case r.Token <- struct{}{}:
	default:
	}
}

// Take empties it.
func (r *Remounted) Take() (workspaces []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for ws := range r.workspaces {
		workspaces = append(workspaces, ws)
	}
	clear(r.workspaces)
	return workspaces
}
