package quota

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	testclock "k8s.io/utils/clock/testing"
)

// heap returns the number of heap bytes in use.
func heap() float64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC()
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc)
}

// TestBoundIsExact sends concurrent create requests. They must fill the quota exactly, no matter
// how far the tracker lags behind etcd.
func TestBoundIsExact(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Limits{Objects: 10}, nil)
	w.put("/atprotorepos/one/main", 1)
	w.start()
	var made, refused atomic.Int64
	var wg sync.WaitGroup
	for i := range 50 {
		wg.Go(func() {
			key := fmt.Sprintf("/infras/one/a%d", i)
			r, err := w.Create(t.Context(), key, 10)
			var e *ExceededError
			if errors.As(err, &e) {
				refused.Add(1)
				return
			}
			if err != nil {
				t.Error(err)
				return
			}
			r.Done(w.put("/views"+key, 10))
			made.Add(1)
		})
	}
	wg.Wait()
	if made.Load() != 9 || refused.Load() != 41 {
		t.Errorf("%d creates succeeded and %d were rejected, want 9 and 41", made.Load(), refused.Load())
	}
	w.has("one", 10, 91)
	w.until("no reservation left", func() bool { return len(w.accounts["one"].pending) == 0 })
	if _, err := w.Create(t.Context(), "/infras/two/a", 10); err != nil {
		t.Errorf("Create in another workspace = %v, want success", err)
	}
	if r, err := w.Create(t.Context(), "/infras/default/a", 10); r != nil || err != nil {
		t.Errorf("Create in the exempt workspace = %v, %v; want nil, nil", r, err)
	}
	// A create request for an existing object needs no quota, because the storage will reject the
	// request.
	if r, err := w.Create(t.Context(), "/atprotorepos/one/main", 10); err != nil {
		t.Errorf("Create of an existing object = %v, want success", err)
	} else {
		r.Done(0)
	}
	_, err := w.Create(t.Context(), "/atprotorepos/one/more", 10)
	want := "exceeded quota: workspace one, requested: objects=1, used: objects=10, limited: objects=10"
	if err == nil || err.Error() != want {
		t.Errorf("Create = %v, want %q", err, want)
	}
}

// In this test, the process deletes an object and immediately creates another one. The new object
// must be able to use the freed quota, even if the tracker has not observed the deletion yet.
func TestDeletedIsFree(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Limits{Objects: 1}, nil)
	w.put("/views/infras/one/a0", 1)
	w.start()
	for i := range 20 {
		w.Freed(fmt.Sprintf("/infras/one/a%d", i), w.remove(fmt.Sprintf("/views/infras/one/a%d", i)))
		key := fmt.Sprintf("/infras/one/a%d", i+1)
		r, err := w.Create(t.Context(), key, 1)
		if err != nil {
			t.Fatal(err)
		}
		r.Done(w.put("/views"+key, 1))
	}
	w.has("one", 1, 1)
}

// TestReservationOutcomes checks three rules:
//   - A failed write frees its reserved quota.
//   - A write with an unknown outcome keeps its quota for a while.
//   - Several writes of one object count once.
func TestReservationOutcomes(t *testing.T) {
	t.Parallel()
	clock := testclock.NewFakeClock(time.Now())
	w := newWorld(t, Limits{Objects: 2}, clock)
	w.start()
	take := func(key string) *Reservation {
		t.Helper()
		r, err := w.Create(t.Context(), key, 1)
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	full := func(when string, want bool) {
		t.Helper()
		r, err := w.Create(t.Context(), "/infras/one/probe", 1)
		if (err != nil) != want {
			t.Errorf("%s: Create = %v, want rejected=%t", when, err, want)
		}
		r.Done(0)
	}
	a, b := take("/infras/one/a"), take("/infras/one/b")
	full("two pending", true)
	a.Done(0)
	full("one has failed", false)
	b.Unknown()
	a, again := take("/infras/one/a"), take("/infras/one/a")
	full("one unknown, one twice", true)
	again.Done(0)
	full("one unknown, one", true)
	clock.Step(unknownTerm + time.Second)
	full("the unknown one has expired", false)
	a.Done(w.put("/views/infras/one/a", 3))
	w.has("one", 1, 3)
	w.put("/views/infras/one/b", 3) // The unknown write was committed after all.
	w.has("one", 2, 6)
	full("two stored", true)
}

// TestBytes checks that the byte quota limits only writes that make objects larger.
func TestBytes(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Limits{Bytes: 3 << 10}, nil)
	w.put("/views/infras/one/a", 1<<10)
	w.start()
	if !w.LimitsBytes("one") || w.LimitsBytes("default") || New(Config{Limits: Limits{Objects: 1}}).LimitsBytes("one") {
		t.Error("LimitsBytes must be true only for a non-exempt workspace with a byte limit")
	}
	create := func(size int) error {
		r, err := w.Create(t.Context(), "/infras/one/b", size)
		r.Done(0)
		return err
	}
	grow := func(more int) error {
		r, err := w.Grow(t.Context(), "/infras/one/a", more)
		r.Done(0)
		return err
	}
	var e *ExceededError
	if err := create(2<<10 + 1); !errors.As(err, &e) || *e != (ExceededError{"one", Bytes, 2<<10 + 1, 1 << 10, 3 << 10}) {
		t.Errorf("Create = %+v, want the byte limit exceeded by one", err)
	}
	if err := errors.Join(create(2<<10), grow(2<<10), grow(-1), grow(0)); err != nil {
		t.Error(err)
	}
	if err := grow(2<<10 + 1); !errors.As(err, &e) || e.Requested != 2<<10+1 {
		t.Errorf("Grow = %+v, want the byte limit exceeded by one", err)
	}
	// Exceed the quota with a write that bypasses it.
	w.put("/views/infras/one/a", 4<<10)
	w.has("one", 1, 4<<10)
	if err := grow(1); err == nil {
		t.Error("Grow succeeded above the quota, want an error")
	}
	if err := errors.Join(grow(-5), grow(0)); err != nil {
		t.Error(err)
	}
}

// TestNotReady checks that a write waits until the tracker has counted the existing objects. If
// counting takes too long, the write fails with ErrNotReady.
func TestNotReady(t *testing.T) {
	t.Parallel()
	clock := testclock.NewFakeClock(time.Now())
	w := newWorld(t, Limits{Objects: 2}, clock)
	if err := w.Ready(); !errors.Is(err, ErrNotReady) {
		t.Errorf("Ready = %v, want ErrNotReady", err)
	}
	if err := newWorld(t, Limits{}, clock).Ready(); err != nil {
		t.Errorf("Ready without limits = %v, want nil", err)
	}
	errs := make(chan error, 1)
	go func() {
		_, err := w.Create(t.Context(), "/infras/one/a", 1)
		errs <- err
	}()
	for !clock.HasWaiters() {
		runtime.Gosched()
	}
	clock.Step(readyWait)
	if err := <-errs; !errors.Is(err, ErrNotReady) {
		t.Errorf("Create = %v, want ErrNotReady", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := w.Create(ctx, "/infras/one/a", 1); !errors.Is(err, context.Canceled) {
		t.Errorf("Create = %v, want context.Canceled", err)
	}
	if _, _, _, err := w.Free(ctx, "one"); !errors.Is(err, context.Canceled) {
		t.Errorf("Free = %v, want context.Canceled", err)
	}
	if _, _, err := w.Take(ctx, "/infras/one/a", 1); !errors.Is(err, context.Canceled) {
		t.Errorf("Take = %v, want context.Canceled", err)
	}
	go func() {
		_, err := w.Create(t.Context(), "/infras/one/a", 1)
		errs <- err
	}()
	w.start()
	if err := errors.Join(<-errs, w.Ready()); err != nil {
		t.Errorf("error after the initial count = %v, want none", err)
	}
}

// Objects are created by API requests or ingested from records. TestIngestSharesQuota checks that
// both kinds count against the same quota.
func TestIngestSharesQuota(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Limits{Objects: 4, Bytes: 1000}, nil)
	w.put("/views/infras/one/a", 700)
	w.start()
	free := func(objects int, bytes int64) {
		t.Helper()
		if n, b, limited, err := w.Free(t.Context(), "one"); n != objects || b != bytes || !limited || err != nil {
			t.Errorf("Free = %d objects, %d bytes, %v; want %d, %d", n, b, err, objects, bytes)
		}
	}
	free(3, 300)
	r, err := w.Create(t.Context(), "/infras/one/b", 100)
	if err != nil {
		t.Fatal(err)
	}
	free(2, 200)
	// The pending create request has already reserved quota for this object. Ingesting the object's
	// record needs no additional quota.
	done, ok, err := w.Take(t.Context(), "/infras/one/b", 100)
	if !ok || err != nil {
		t.Fatal(err)
	}
	free(2, 200)
	done(0)
	if _, ok, err := w.Take(t.Context(), "/infras/one/large", 201); ok || err != nil {
		t.Errorf("Take above the quota = %v, %v; want false, nil", ok, err)
	}
	free(2, 200)
	r.Done(0)
	free(3, 300)
	done, ok, err = w.Take(t.Context(), "/infras/one/c", 201)
	if !ok || err != nil {
		t.Fatal(err)
	}
	done(w.put("/views/infras/one/c", 201))
	w.has("one", 2, 901)
	free(2, 99)
	if _, _, limited, err := w.Free(t.Context(), "default"); limited || err != nil {
		t.Errorf("Free in the exempt workspace = %v, %v; want no limit", limited, err)
	}
	if n, b, _, _ := w.Free(t.Context(), "new"); n != 4 || b != 1000 {
		t.Errorf("Free in a new workspace = %d, %d; want 4, 1000", n, b)
	}
	if done, ok, err := w.Take(t.Context(), "/others/one/a", 9999); !ok || err != nil {
		t.Error("Take failed for an untracked resource")
	} else {
		done(1)
	}
	w.put("/views/infras/one/d", 1)
	w.put("/views/infras/one/e", 1)
	w.has("one", 4, 903)
	if _, ok, _ := w.Take(t.Context(), "/infras/one/f", 1); ok {
		t.Error("Take succeeded for a fifth object, want it rejected")
	}
	if e := (&ExceededError{Workspace: "x", Limit: Bytes}).Error(); !strings.Contains(e, "workspace x") {
		t.Error(e)
	}
}
