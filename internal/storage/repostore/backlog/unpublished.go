package backlog

import (
	"sync"
	"time"

	"socialweb.computer/infra-apiserver/internal/telemetry/metrics"
)

// Unpublished tracks how long each object has been in the queue of the status publisher. The
// metrics and the publisher use this information. An object is removed when its status is
// published, or when its status cannot be published for now. An object that is retried stays in the
// set.
type Unpublished[K comparable] struct {
	mu         sync.Mutex // guards the fields below
	publishing bool
	since      map[K]time.Time
}

// Begin marks this replica as the publisher, until the returned function is called.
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

// Add notes that an object has changed. If an earlier change of the object is still waiting, one
// write publishes both changes.
func (u *Unpublished[K]) Add(i K, now time.Time) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if _, waits := u.since[i]; waits {
		metrics.Coalesced()
	} else if u.since != nil {
		u.since[i] = now
	}
}

// Take removes an object from the set, and returns the time at which the object was added. The
// publisher calls Take just before it reads the object. If the object changes later, it is added
// again, because the publisher may have missed that change.
func (u *Unpublished[K]) Take(i K) (since time.Time) {
	u.mu.Lock()
	defer u.mu.Unlock()
	since = u.since[i]
	delete(u.since, i)
	return since
}

// Requeue restores an object that Take removed and that must be retried.
func (u *Unpublished[K]) Requeue(i K, since time.Time) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.since != nil {
		u.since[i] = since
	}
}

// Observe returns whether this replica is the publisher, the number of waiting objects, and the
// longest wait.
func (u *Unpublished[K]) Observe(now time.Time) (publishing bool, waiting int, oldest time.Duration) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, since := range u.since {
		oldest = max(oldest, now.Sub(since))
	}
	return u.publishing, len(u.since), oldest
}

// Remounted is the set of workspaces in which the access to a repository has changed. It may now be
// possible to publish the status of objects in those workspaces.
type Remounted struct {
	// Token receives a value when a workspace is added.
	Token chan struct{}

	mu         sync.Mutex // guards the fields below
	wanted     bool       // true while there is a consumer; without one, the set would only grow
	workspaces map[string]bool
}

// NewRemounted returns an empty set without a consumer.
func NewRemounted() Remounted {
	return Remounted{Token: make(chan struct{}, 1), workspaces: map[string]bool{}}
}

// Begin registers a consumer, and returns a function that unregisters it. The set starts empty, so
// the consumer must process all workspaces once before it relies on the set.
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

// Add adds a workspace if there is a consumer.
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

// Take empties the set and returns its workspaces.
func (r *Remounted) Take() (workspaces []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for ws := range r.workspaces {
		workspaces = append(workspaces, ws)
	}
	clear(r.workspaces)
	return workspaces
}
