package quota

import (
	"errors"
	"testing"
)

// An unfinished write has an intent in etcd, which counts as one object against the quota. If the
// same object is also stored or has a reservation, it still counts only once. A dropped intent
// leaves a tombstone. The tombstone counts against the byte quota until it is deleted.
func TestIntents(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Limits{Objects: 4, Bytes: 1000}, nil)
	w.put("/views/infras/one/a", 100)
	w.put("/intents/infras/one/a", 130) // an update
	stop := w.start()
	w.has("one", 1, 130)
	w.remove("/intents/infras/one/a")
	w.has("one", 1, 100)

	r, err := w.Create(t.Context(), "/infras/one/new", 45)
	if err != nil {
		t.Fatal(err)
	}
	w.put("/intents/infras/one/new", 50)
	w.has("one", 2, 150)
	r.Done(0) // The write has timed out, but its intent remains.
	w.has("one", 2, 150)
	w.put("/intents/infras/one/newer", 50)
	w.put("/intents/infras/one/newest", 50)
	w.has("one", 4, 250)
	var exceeded *ExceededError
	if _, err := w.Create(t.Context(), "/infras/one/other", 1); !errors.As(err, &exceeded) || exceeded.Limit != Objects || exceeded.Used != 4 {
		t.Errorf("Create with open intents = %v, want the object limit exceeded with 4 used", err)
	}
	if r, err := w.Create(t.Context(), "/infras/one/newest", 50); err != nil { // The object's own intent already holds the quota.
		t.Errorf("retried Create = %v, want success", err)
	} else {
		r.Done(0)
	}
	w.put("/views/infras/one/new", 45)
	w.remove("/intents/infras/one/new")
	w.has("one", 4, 245)

	w.remove("/intents/infras/one/newer")
	w.put("/tombstones/infras/one/newer/1", 400)
	w.put("/tombstones/infras/one/newer/2", 300)
	w.has("one", 3, 895)
	if _, err := w.Create(t.Context(), "/infras/one/other", 200); !errors.As(err, &exceeded) || exceeded.Limit != Bytes || exceeded.Used != 895 {
		t.Errorf("Create with tombstones = %v, want the byte limit exceeded with 895 used", err)
	}
	stop()
	w.remove("/tombstones/infras/one/newer/1")
	w.remove("/intents/infras/one/newest")
	w.start() // The tracker finds the deletions that it missed.
	w.has("one", 2, 445)
	for _, key := range []string{"/tombstones/infras/one/newer/2", "/views/infras/one/a", "/views/infras/one/new"} {
		w.remove(key)
	}
	w.until("no account", func() bool { return len(w.accounts) == 0 })
}
