package requester

import "testing"

// An informer event triggers a reconcile, unless the controller's own latest write caused the
// event. The event may arrive before or after the response to that write, and the result must be
// the same.
func TestWriteTracker(t *testing.T) {
	t.Parallel()
	k := Key{Workspace: "default", Name: "c"}
	for _, c := range []struct {
		name string
		// The test's write produces version 5. These fields are the versions that the informer
		// delivers before, during and after the write. An empty string means that there is no
		// event.
		before, during, after string
		fails                 bool
		// The "enqueues" field is the expected number of times that the contract is enqueued. An
		// informer event or the end of the write can enqueue it.
		enqueues int
	}{
		{name: "own event during the write", during: "5"},
		{name: "own event after the write", after: "5"},
		{name: "earlier foreign write", before: "4", enqueues: 1},
		{name: "earlier foreign write, delivered late", during: "4", enqueues: 1},
		{name: "later foreign write, delivered during the write", during: "6", enqueues: 1},
		{name: "later foreign write, delivered after the write", during: "5", after: "6", enqueues: 1},
		{name: "conflicting foreign write", during: "4", fails: true, enqueues: 1},
		{name: "failed", fails: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			w, enqueues := newWriteTracker(), 0
			deliver := func(version string) {
				if version != "" && w.isNew(k, version) {
					enqueues++
				}
			}
			deliver(c.before)
			w.begin(k)
			deliver(c.during)
			version := "5"
			if c.fails {
				version = ""
			}
			if w.end(k, version) {
				enqueues++
			}
			deliver(c.after)
			if enqueues != c.enqueues {
				t.Errorf("enqueued %d times, want %d", enqueues, c.enqueues)
			}
			if w.is(k, "5") == c.fails || len(w.inFlight) > 0 {
				t.Errorf("write recorded = %t, in flight = %v, want only a successful write recorded and none in flight", w.is(k, "5"), w.inFlight)
			}
		})
	}
}
