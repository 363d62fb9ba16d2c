package quota

import (
	"errors"
	"testing"
	"time"

	testclock "k8s.io/utils/clock/testing"
)

// In this test, the process creates an object, and the tracker does not observe that write. The
// process then tries to enlarge the object. The quota check must still count the bytes of the first
// write.
func TestGrowthOfUnobservedObject(t *testing.T) {
	t.Parallel()
	clock := testclock.NewFakeClock(time.Now())
	w := newWorld(t, Limits{Bytes: 1500}, clock)
	w.start()() // Count once, and then stop watching.
	const key = "/infras/one/a"
	r, err := w.Create(t.Context(), key, 1000)
	if err != nil {
		t.Fatal(err)
	}
	r.Done(w.put("/views"+key, 1000))
	errs := make(chan error, 1)
	go func() {
		r, err := w.Grow(t.Context(), key, 1000)
		r.Done(0)
		errs <- err
	}()
	for {
		select {
		case err := <-errs:
			var e *ExceededError
			if !errors.As(err, &e) || e.Used != 1000 || e.Requested != 1000 {
				t.Errorf("Grow = %v, want an ExceededError with 1000 bytes used and 1000 requested", err)
			}
			return
		case <-time.After(time.Millisecond):
			clock.Step(seenWait)
		}
	}
}

// TestShrunkMeanwhile shrinks an object while the tracker lags. A later write needs the freed
// bytes. The tracker must catch up and see the freed bytes instead of rejecting that write.
func TestShrunkMeanwhile(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Limits{Bytes: 1500}, nil)
	w.start()
	const key = "/infras/one/a"
	for range 20 {
		r, err := w.Grow(t.Context(), key, 1000)
		if err != nil {
			t.Fatal(err)
		}
		r.Done(w.put("/views"+key, 1000))
		w.Freed(key, w.put("/views"+key, 1))
	}
}

// If the outcome of a write is unknown, its reservation remains until it expires. In this test, a
// workspace has nothing but such reservations. When they expire, the tracker must discard the
// workspace's usage entry.
func TestExpiredReservationsReleaseAccount(t *testing.T) {
	t.Parallel()
	clock := testclock.NewFakeClock(time.Now())
	w := newWorld(t, Limits{Objects: 2}, clock)
	w.start()
	for _, key := range []string{"/infras/one/a", "/infras/one/b"} {
		r, err := w.Create(t.Context(), key, 1)
		if err != nil {
			t.Fatal(err)
		}
		r.Unknown()
	}
	clock.Step(unknownTerm + time.Second)
	w.put("/views/infras/two/a", 1)
	w.until("the account of workspace one is discarded", func() bool { return w.accounts["two"] != nil && w.accounts["one"] == nil })
}
