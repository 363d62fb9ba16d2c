package quota

import (
	"context"
	"errors"
	"math"
)

// Free returns how many more objects and bytes the workspace may use. An unlimited quota is
// returned as math.MaxInt or math.MaxInt64. The result ok is false if both quotas are unlimited.
// Free waits for the initial count, and fails if ctx is canceled first.
func (t *Tracker) Free(ctx context.Context, workspace string) (objects int, bytes int64, ok bool, err error) {
	if !t.Limits(workspace) {
		return math.MaxInt, math.MaxInt64, false, nil
	}
	if err := t.awaitReady(ctx, 0); err != nil {
		return 0, 0, true, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	var usedObjects int
	var usedBytes int64
	if a := t.accounts[workspace]; a != nil {
		usedObjects, usedBytes = a.used(t.clock.Now())
	}
	objects, bytes = math.MaxInt, math.MaxInt64
	if t.limits.Objects > 0 {
		objects = max(0, t.limits.Objects-usedObjects)
	}
	if t.limits.Bytes > 0 {
		bytes = max(0, t.limits.Bytes-usedBytes)
	}
	return objects, bytes, true, nil
}

// Take reserves quota for an object that is about to be created from an ingested record. The
// argument key is the object's storage key. The result ok is false if the quota is exhausted.
// Afterwards, call done with the revision at which the object was created. Pass 0 if the object was
// not created.
func (t *Tracker) Take(ctx context.Context, key string, size int) (done func(revision int64), ok bool, err error) {
	workspace, i, limited := t.parse(key)
	if !limited || !t.Limits(workspace) {
		return func(int64) {}, true, nil
	}
	if err := t.awaitReady(ctx, 0); err != nil {
		return nil, false, err
	}
	r, err := t.reserve(workspace, i, creation(size))
	var exceeded *ExceededError
	if errors.As(err, &exceeded) {
		return nil, false, nil
	}
	if err != nil {
		return nil, false, err
	}
	return r.Done, true, nil
}
