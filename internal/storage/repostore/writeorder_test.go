package repostore

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/writequeue"
	"socialweb.computer/infra-apiserver/lexicons"
)

// slowPDS holds each write of a repository until the test lets it proceed.
type slowPDS struct {
	proceed chan struct{} // a value lets one write proceed, and closing it lets all proceed
	mu      sync.Mutex
	arrived []string // record keys
}

func slowDown(r *replica) *slowPDS {
	p := &slowPDS{proceed: make(chan struct{})}
	r.repo.hook = func(ctx context.Context, call string, key atproto.Key) memFault {
		if (call == "put" || call == "delete") && actorFrom(ctx) != externalActor {
			p.mu.Lock()
			p.arrived = append(p.arrived, key.RKey)
			p.mu.Unlock()
			<-p.proceed
		}
		return memFault{}
	}
	return p
}

func (p *slowPDS) writes() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.arrived)
}

// fill starts enough create requests to occupy all of the account's slots in the write queue.
func (p *slowPDS) fill(r *replica) (creates []<-chan result) {
	r.t.Helper()
	for i := range writequeue.Slots {
		creates = append(creates, start(func() (*widget, error) { return r.create(r.ctx(), aWidget(fmt.Sprint("slow", i), "base")) }))
	}
	eventually(r.t, "all slots to be occupied", func() bool { return len(p.writes()) == writequeue.Slots })
	return creates
}

// enqueue starts a write, and returns once the write is waiting for its turn.
func (r *replica) enqueue(write func() (*widget, error)) <-chan result {
	r.t.Helper()
	before := r.hub.observe().WritesQueued
	c := start(write)
	eventually(r.t, "the write to wait for its turn", func() bool { return r.hub.observe().WritesQueued > before })
	return c
}

func allSucceed(t *testing.T, writes []<-chan result) {
	t.Helper()
	for i, c := range writes {
		if res := awaitResult(t, "a write", c); res.err != nil {
			t.Errorf("write %d: %v", i, res.err)
		}
	}
}

func (r *replica) putMarketRecord(ctx context.Context, rkey string) error {
	repo, err := r.hub.Repository(r.ws, testRepo, true)
	if err == nil {
		_, err = repo.PutRecord(ctx, atproto.Key{Collection: lexicons.MarketRFP, RKey: rkey}, map[string]any{}, atproto.Swap{})
	}
	return err
}

// A burst of create requests must not reach the PDS all at once. If a repository gets too many
// concurrent writes, some of them fail at the reference PDS, and their outcome is unknown.
func TestBurstOfCreatesDoesNotOverloadThePDS(t *testing.T) {
	t.Parallel()
	a, _, _ := newReplicaPair(t)
	var inFlight atomic.Int32
	a.repo.hook = func(_ context.Context, call string, _ atproto.Key) memFault {
		if call != "put" {
			return memFault{}
		}
		defer inFlight.Add(-1)
		overloaded := inFlight.Add(1) > writequeue.Slots
		time.Sleep(10 * time.Millisecond)
		return memFault{late: overloaded}
	}
	var creates []<-chan result
	for i := range 50 {
		creates = append(creates, start(func() (*widget, error) { return a.create(a.ctx(), aWidget(fmt.Sprint("o", i), "base")) }))
	}
	allSucceed(t, creates)
}

func TestUsersWriteBeforeTheMarketAndThePublisher(t *testing.T) {
	t.Parallel()
	a, _, _ := newReplicaPair(t)
	if err := a.setPhase(a.ctx(), "o", "First"); err != nil {
		t.Fatal(err)
	}
	pds := slowDown(a)
	writes := append(pds.fill(a),
		a.enqueue(func() (*widget, error) { return nil, a.store.publishInTurn(a.ctx(), a.ref("o"), false) }),
		a.enqueue(func() (*widget, error) { return nil, a.putMarketRecord(a.ctx(), "market") }),
		a.enqueue(func() (*widget, error) { return a.create(a.ctx(), aWidget("user", "base")) }))
	if intents := a.keysBelow("intents"); len(intents) != writequeue.Slots {
		t.Errorf("waiting writes have taken intents: %q", intents)
	}
	// Changing the phase writes only to etcd, so it does not wait in the queue. The publisher's
	// write is already in the queue. When that write gets its turn, it must publish the new phase.
	if err := a.setPhase(a.ctx(), "o", "Second"); err != nil {
		t.Fatal(err)
	}
	for i := range 3 {
		pds.proceed <- struct{}{}
		eventually(t, "the next write", func() bool { return len(pds.writes()) > writequeue.Slots+i })
	}
	close(pds.proceed)
	allSucceed(t, writes)
	if got, want := pds.writes()[writequeue.Slots:], []string{"user", "market", "o"}; !slices.Equal(got, want) {
		t.Errorf("the PDS got %q, want %q", got, want)
	}
	if !a.inSync("o", "Second") {
		t.Errorf("the record does not have the latest status: %v", a.repo.value(recordKey("o")))
	}
}

func TestWriteThatCannotStartInTimeGets429(t *testing.T) {
	t.Parallel()
	a, _, _ := newReplicaPair(t)
	pds := slowDown(a)
	creates := pds.fill(a)
	var all sync.WaitGroup
	for verb, write := range map[string]func(context.Context) error{
		"create": func(ctx context.Context) error { _, err := a.create(ctx, aWidget("new", "base")); return err },
		"update": func(ctx context.Context) error { _, err := a.update(ctx, "o", "", public("new", "w")); return err },
		"delete": func(ctx context.Context) error { return a.delete(ctx, "o") },
		"market": func(ctx context.Context) error { return ToAPIError(a.putMarketRecord(ctx, "m"), noResource, "m") },
	} {
		all.Go(func() {
			ctx, cancel := context.WithTimeout(a.ctx(), 10*time.Second)
			defer cancel()
			err := write(ctx)
			if _, retry := apierrors.SuggestsClientDelay(err); !apierrors.IsTooManyRequests(err) || !retry {
				t.Errorf("%s: got %v, want 429 with Retry-After", verb, err)
			}
		})
	}
	all.Wait()
	close(pds.proceed)
	allSucceed(t, creates)
	if obj, _ := converged(t, "o", a); obj == nil || obj.Spec.Text != "base" || len(pds.writes()) != writequeue.Slots {
		t.Errorf("a refused write had an effect: the PDS got %q, and the object is %v", pds.writes(), obj)
	}
}

func TestWaitingWriteFailsIfWriteAccessIsRevoked(t *testing.T) {
	t.Parallel()
	a, _, _ := newReplicaPair(t)
	pds := slowDown(a)
	creates := pds.fill(a)
	update := a.enqueue(func() (*widget, error) { return a.update(a.ctx(), "o", "", public("new", "w")) })
	a.mount(AccessRead)
	close(pds.proceed)
	allSucceed(t, creates)
	if res := awaitResult(t, "the update", update); !apierrors.IsServiceUnavailable(res.err) || slices.Contains(pds.writes(), "o") {
		t.Errorf("got %v, and the PDS got %q, want 503 and no write of the object", res.err, pds.writes())
	}
}

// Writers of one object are served in order. If they raced for the intent instead, one writer could
// keep losing until its request timed out.
func TestWritersOfOneObjectSucceedInTheOrderOfTheirArrival(t *testing.T) {
	t.Parallel()
	a, _, _ := newReplicaPair(t)
	pds := slowDown(a)
	writes := []<-chan result{start(func() (*widget, error) { return a.update(a.ctx(), "o", "", public("first", "first")) })}
	eventually(t, "the first put", func() bool { return len(pds.writes()) == 1 })
	for i := range 50 {
		label := fmt.Sprint("w", i)
		writes = append(writes, a.enqueue(func() (*widget, error) {
			if i%5 == 0 {
				return a.label(a.ctx(), "o", label)
			}
			return a.update(a.ctx(), "o", "", public(label, label))
		}))
	}
	edit := a.repo.value(recordKey("o"))
	edit["text"] = "edited"
	if _, err := a.repo.PutRecord(withActor(t.Context(), externalActor), recordKey("o"), edit, atproto.Swap{Any: true}); err != nil {
		t.Fatal(err)
	}
	close(pds.proceed)
	for i, c := range writes {
		res := awaitResult(t, "a write", c)
		if res.err != nil {
			t.Fatalf("write %d: %v", i, res.err)
		}
		if len(res.obj.Labels) != i+1 {
			t.Fatalf("write %d was applied after %d others", i, len(res.obj.Labels)-1)
		}
	}
	converged(t, "o", a)
}

func TestPrivateWriteBypassesWritersThatWaitForAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	a, _, _ := newReplicaPair(t)
	var failed atomic.Bool
	a.repo.hook = func(_ context.Context, call string, _ atproto.Key) memFault {
		return memFault{late: call == "put" && !failed.Swap(true)}
	}
	put := a.gates.stop("update.before-put")
	lost := start(func() (*widget, error) { return a.update(a.ctx(), "o", "", public("lost", "lost")) })
	put.reached(t)
	waiting := []<-chan result{
		a.enqueue(func() (*widget, error) { return a.update(a.ctx(), "o", "", public("next", "next")) }),
		a.enqueue(func() (*widget, error) { return a.update(a.ctx(), "o", "", public("last", "last")) }),
	}
	private := a.enqueue(func() (*widget, error) { return a.label(a.ctx(), "o", "private") })
	put.release()
	if res := awaitResult(t, "the lost write", lost); !apierrors.IsTimeout(res.err) {
		t.Fatalf("got %v, want 504", res.err)
	}
	if res := awaitResult(t, "the private write", private); res.err != nil || len(res.obj.Labels) != 1 {
		t.Fatalf("got the labels %v and error %v, want only the private write's label", res.obj.Labels, res.err)
	}
	a.clock.jump(time.Minute)
	allSucceed(t, waiting)
}
