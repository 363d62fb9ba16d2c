package quota

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"k8s.io/utils/clock"
)

const (
	// unknownTerm is how long a write with an unknown outcome counts against the quota. It exceeds
	// the lifetime of the write's intent.
	unknownTerm = 30 * time.Second
	// readyWait is how long a write waits for the initial count after startup.
	readyWait = 5 * time.Second
	// seenWait is how long a write waits for the tracker to observe this process's earlier writes
	// and deletions.
	seenWait = 5 * time.Second
)

// ErrNotReady means that the initial count has not finished.
var ErrNotReady = errors.New("workspace usage is still being calculated")

// Reservation holds quota for one of this process's writes until the tracker observes the result.
// Every Reservation must be completed by a call to Done or Unknown.
type Reservation struct {
	tracker   *Tracker
	workspace string
	id        id
	size      int
	revision  int64     // revision of the write, once it is known to be committed
	until     time.Time // expiry time, which is set only by Unknown
}

// Limits reports whether the workspace has a quota.
func (t *Tracker) Limits(workspace string) bool {
	return t.limits.any() && workspace != t.exempt
}

// LimitsBytes reports whether the workspace has a byte quota.
func (t *Tracker) LimitsBytes(workspace string) bool {
	return t.limits.Bytes > 0 && t.Limits(workspace)
}

// Create reserves quota for a new object of the given size in bytes. The argument key is the
// object's storage key, /<resource>/<workspace>/<name>. Create fails with an *ExceededError,
// ErrNotReady or the context's error.
//
// If the object already exists, no quota is needed, because the create request will fail. If the
// workspace has no limits, the Reservation is nil, and its methods do nothing.
func (t *Tracker) Create(ctx context.Context, key string, size int) (*Reservation, error) {
	return t.write(ctx, key, creation(size))
}

// Grow reserves quota for additional bytes of an existing object. It otherwise behaves like Create.
func (t *Tracker) Grow(ctx context.Context, key string, more int) (*Reservation, error) {
	return t.write(ctx, key, growth(more))
}

// plan returns an object's size after a write, and whether the write needs quota.
type plan func(*account, id) (size int, needs bool)

func creation(size int) plan {
	return func(a *account, i id) (int, bool) {
		_, exists := a.sizes[i]
		return size, !exists
	}
}

func growth(more int) plan {
	return func(a *account, i id) (int, bool) { return a.size(i) + more, more > 0 }
}

// write reserves quota for an API request.
func (t *Tracker) write(ctx context.Context, key string, p plan) (*Reservation, error) {
	workspace, i, ok := t.parse(key)
	if !ok || !t.Limits(workspace) {
		return nil, nil
	}
	return tryWithCatchUp(ctx, t, workspace, func() (*Reservation, error) { return t.reserve(workspace, i, p) })
}

// tryWithCatchUp waits for the initial count, and then calls the given function. If the function
// fails, tryWithCatchUp waits for the tracker to observe this process's changes in the workspace,
// and calls the function once more.
func tryWithCatchUp[T any](ctx context.Context, t *Tracker, workspace string, try func() (T, error)) (none T, err error) {
	if err := t.awaitReady(ctx, readyWait); err != nil {
		return none, err
	}
	if out, err := try(); err == nil {
		return out, nil
	}
	if err := t.awaitSeen(ctx, workspace); err != nil {
		return none, err
	}
	return try()
}

func (t *Tracker) reserve(workspace string, i id, p plan) (*Reservation, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.accountLocked(workspace)
	defer t.dropIdleLocked(workspace)
	size, e := t.sizedLocked(workspace, a, i, p)
	if e != nil {
		return nil, e
	}
	r := &Reservation{tracker: t, workspace: workspace, id: i, size: size}
	a.hold(r)
	return r, nil
}

// sizedLocked returns the object's size after the write, and an error if that would exceed a limit.
func (t *Tracker) sizedLocked(workspace string, a *account, i id, p plan) (int, *ExceededError) {
	size, needs := p(a, i)
	if !needs {
		return size, nil
	}
	return size, t.exceededLocked(workspace, a, i, size)
}

// exceededLocked returns the limit that an object of this size would exceed, or nil.
func (t *Tracker) exceededLocked(workspace string, a *account, i id, size int) *ExceededError {
	now := t.clock.Now()
	objects, bytes := a.used(now)
	probe := &Reservation{id: i, size: size}
	a.hold(probe)
	objectsThen, bytesThen := a.used(now)
	a.drop(probe)
	switch limits := t.limits; {
	case limits.Objects > 0 && objectsThen > objects && objectsThen > limits.Objects:
		return &ExceededError{workspace, Objects, int64(objectsThen - objects), int64(objects), int64(limits.Objects)}
	case limits.Bytes > 0 && bytesThen > bytes && bytesThen > limits.Bytes:
		return &ExceededError{workspace, Bytes, bytesThen - bytes, bytes, limits.Bytes}
	}
	return nil
}

// Done completes the reservation of a write that was committed at revision. Pass 0 if nothing was
// written.
func (r *Reservation) Done(revision int64) {
	if r == nil {
		return
	}
	t := r.tracker
	t.mu.Lock()
	defer t.mu.Unlock()
	if revision > r.id.place.revision {
		r.revision = revision
		r.id.place.settling = append(r.id.place.settling, r)
		return
	}
	t.releaseLocked(r)
}

// Unknown completes the reservation of a write whose outcome is unknown. The write keeps counting
// against the quota for unknownTerm.
func (r *Reservation) Unknown() {
	if r == nil {
		return
	}
	r.tracker.mu.Lock()
	defer r.tracker.mu.Unlock()
	r.until = r.tracker.clock.Now().Add(unknownTerm)
	r.tracker.unknown = append(r.tracker.unknown, r)
}

func (t *Tracker) releaseLocked(r *Reservation) {
	if a := t.accounts[r.workspace]; a != nil {
		a.drop(r)
		t.dropIdleLocked(r.workspace)
	}
}

// Freed notifies the tracker that this process deleted the object with the given key, at the given
// revision.
func (t *Tracker) Freed(key string, revision int64) {
	workspace, i, ok := t.parse(key)
	if !ok || !t.Limits(workspace) {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if a := t.accounts[workspace]; a != nil && revision > i.place.revision {
		if a.freed == nil {
			a.freed = map[*trackedPrefix]int64{}
		}
		a.freed[i.place] = max(a.freed[i.place], revision)
	}
}

// parse splits a storage key. ok is false if the key does not belong to a tracked resource.
func (t *Tracker) parse(key string) (workspace string, i id, ok bool) {
	parts := strings.Split(strings.Trim(key, "/"), "/")
	if len(parts) != 3 {
		return "", id{}, false
	}
	p := t.placeOf(parts[0])
	return parts[1], id{p, parts[0], parts[2]}, p != nil
}

// awaitReady waits for the initial count.
func (t *Tracker) awaitReady(ctx context.Context, timeout time.Duration) error {
	ok, err := t.await(ctx, timeout, t.readyLocked)
	if err == nil && !ok {
		err = ErrNotReady
	}
	if err != nil {
		return fmt.Errorf("quota: %w", err)
	}
	return nil
}

// awaitSeen waits up to seenWait for the tracker to observe this process's earlier writes and
// deletions.
func (t *Tracker) awaitSeen(ctx context.Context, workspace string) error {
	until := t.latest(workspace)
	_, err := t.await(ctx, seenWait, func() bool {
		for p, revision := range until {
			if revision > p.revision {
				return false
			}
		}
		return true
	})
	return err
}

// latest returns the revision of this process's last change in the workspace, separately for each
// prefix. It omits a prefix if the tracker has already observed that change.
func (t *Tracker) latest(workspace string) map[*trackedPrefix]int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.accounts[workspace]
	if a == nil {
		return nil
	}
	out := map[*trackedPrefix]int64{}
	for p, revision := range a.freed {
		if revision > p.revision {
			out[p] = revision
		} else {
			delete(a.freed, p)
		}
	}
	for r := range a.pending {
		if p := r.id.place; r.revision > p.revision {
			out[p] = max(out[p], r.revision)
		}
	}
	return out
}

// await waits until ok returns true or the timeout passes. It calls ok with the lock held. A zero
// timeout means no timeout.
func (t *Tracker) await(ctx context.Context, timeout time.Duration, ok func() bool) (bool, error) {
	var timer clock.Timer
	var late <-chan time.Time
	defer func() {
		if timer != nil {
			timer.Stop()
		}
	}()
	for {
		t.mu.Lock()
		if ok() {
			t.mu.Unlock()
			return true, nil
		}
		moved := t.moved
		t.mu.Unlock()
		if timer == nil && timeout > 0 {
			timer = t.clock.NewTimer(timeout)
			late = timer.C()
		}
		select {
		case <-ctx.Done():
			return false, ctx.Err()
		case <-late:
			return false, nil
		case <-moved:
		}
	}
}
