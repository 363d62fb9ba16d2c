package quota

import "context"

// MayCreate returns the error that Create would return now. It reserves nothing, and is meant for
// dry runs.
func (t *Tracker) MayCreate(ctx context.Context, key string, size int) error {
	return t.may(ctx, key, creation(size))
}

// MayGrow returns the error that Grow would return now. It reserves nothing, and is meant for dry
// runs.
func (t *Tracker) MayGrow(ctx context.Context, key string, more int) error {
	return t.may(ctx, key, growth(more))
}

func (t *Tracker) may(ctx context.Context, key string, p plan) error {
	workspace, i, ok := t.parse(key)
	if !ok || !t.Limits(workspace) {
		return nil
	}
	_, err := tryWithCatchUp(ctx, t, workspace, func() (struct{}, error) { return struct{}{}, t.fits(workspace, i, p) })
	return err
}

// fits returns an error if the write would exceed the quota.
func (t *Tracker) fits(workspace string, i id, p plan) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.accountLocked(workspace)
	defer t.dropIdleLocked(workspace)
	if _, e := t.sizedLocked(workspace, a, i, p); e != nil {
		return e
	}
	return nil
}
