package repostore

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// contend starts an update of a label on the object "o", and makes the first attempt conflict with
// another write. It then pauses the second attempt just before that attempt writes to etcd.
func contend(r *replica) (write <-chan result, second *gate) {
	r.t.Helper()
	first := r.gates.stop("update.private.before-view")
	write = start(func() (*widget, error) { return r.label(r.ctx(), "o", "loser") })
	first.reached(r.t)
	if _, err := r.label(r.ctx(), "o", "winner"); err != nil {
		r.t.Fatal(err)
	}
	second = r.gates.stop("update.private.before-view")
	first.release()
	second.reached(r.t)
	return write, second
}

// enqueueUpdate starts an update of the object "o". It returns once the update is queued behind the
// earlier updates.
func enqueueUpdate(r *replica, change func(*widget) error) <-chan result {
	r.t.Helper()
	before := r.hub.updates.Waiting()
	c := start(func() (*widget, error) { return r.update(r.ctx(), "o", "", change) })
	eventually(r.t, "the update to wait for its turn", func() bool { return r.hub.updates.Waiting() > before })
	return c
}

func TestUpdatesOfAContendedObjectAreComputedOnce(t *testing.T) {
	t.Parallel()
	const clients = 50
	a, _, _ := newReplicaPair(t)
	loser, second := contend(a)
	writes := []<-chan result{loser}
	var computed atomic.Int32
	for i := range clients {
		writes = append(writes, enqueueUpdate(a, func(w *widget) error {
			computed.Add(1)
			if len(w.Labels) != i+2 {
				return fmt.Errorf("the update ran after %d others, want %d", len(w.Labels), i+2)
			}
			setLabel(w, fmt.Sprint("w", i))
			return nil
		}))
	}
	second.release()
	allSucceed(t, writes)
	if got := computed.Load(); got != clients {
		t.Errorf("%d updates were computed %d times, want once each", clients, got)
	}
}

func TestUpdateThatWaitsForThePDSDoesNotBlockAContendedObject(t *testing.T) {
	t.Parallel()
	a, _, _ := newReplicaPair(t)
	pds := slowDown(a)
	writes := pds.fill(a)
	loser, second := contend(a)
	writes = append(writes, loser, enqueueUpdate(a, public("new", "public")))
	private := enqueueUpdate(a, func(w *widget) error { setLabel(w, "private"); return nil })
	second.release()
	if res := awaitResult(t, "the private write", private); res.err != nil {
		t.Errorf("the private write returned %v, want success while the PDS is busy", res.err)
	}
	close(pds.proceed)
	allSucceed(t, writes)
}

func TestUpdateThatCannotStartInTimeGets429(t *testing.T) {
	t.Parallel()
	a, _, _ := newReplicaPair(t)
	loser, second := contend(a)
	ctx, cancel := context.WithTimeout(a.ctx(), 4*time.Second)
	defer cancel()
	if _, err := a.label(ctx, "o", "late"); !apierrors.IsTooManyRequests(err) {
		t.Errorf("got %v, want 429", err)
	}
	second.release()
	allSucceed(t, []<-chan result{loser})
}
