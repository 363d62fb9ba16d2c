package quota

import (
	"errors"
	"testing"
)

// A dry run must be rejected if the real write would exceed the quota. A dry run must never reserve
// quota.
func TestDryRun(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Limits{Objects: 2, Bytes: 100}, nil)
	w.put("/views/infras/one/a", 60)
	w.start()
	ctx := t.Context()
	exceeds := func(what string, err error, limit string) {
		t.Helper()
		var e *ExceededError
		if (limit == "") != (err == nil) || limit != "" && (!errors.As(err, &e) || e.Limit != limit || e.Workspace != "one") {
			t.Errorf("%s: %v, want %q", what, err, limit)
		}
	}
	for range 3 { // Repeating the checks shows that they reserve nothing.
		exceeds("one that fits", w.MayCreate(ctx, "/infras/one/b", 40), "")
		exceeds("one that is too large", w.MayCreate(ctx, "/infras/one/b", 41), Bytes)
		exceeds("growth that fits", w.MayGrow(ctx, "/infras/one/a", 40), "")
		exceeds("too much growth", w.MayGrow(ctx, "/infras/one/a", 41), Bytes)
		exceeds("an existing object", w.MayCreate(ctx, "/infras/one/a", 1000), "")
		exceeds("the workspace without limits", w.MayCreate(ctx, "/infras/default/a", 1000), "")
		exceeds("an unknown key", w.MayCreate(ctx, "/others/one/a", 1000), "")
	}
	if w.MayCreate(ctx, "/infras/two/a", 10) != nil || w.accounts["two"] != nil {
		t.Error("a dry run in a new workspace failed or left an account behind")
	}
	w.has("one", 1, 60)
	r, err := w.Create(ctx, "/infras/one/b", 10)
	if err != nil {
		t.Fatal(err)
	}
	exceeds("with a pending create", w.MayCreate(ctx, "/infras/one/c", 1), Objects)
	r.Done(0)
	exceeds("after the pending create failed", w.MayCreate(ctx, "/infras/one/c", 1), "")
}
