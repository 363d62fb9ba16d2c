package fairqueue

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"k8s.io/client-go/util/workqueue"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/testutil/testleak"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

func TestMain(m *testing.M) { testleak.Main(m) }

const workers = 3

// bench is a worker pool in which the items of workspace "slow" block until unblock is closed.
type bench struct {
	*WorkerPool[string]
	unblock chan struct{}
	done    chan string // receives the finished items of other workspaces

	mu         sync.Mutex // guards the fields below
	slow, most int        // current and maximum number of running slow items
	ended      map[string]int
}

func start(t *testing.T) *bench {
	b := &bench{unblock: make(chan struct{}), done: make(chan string, 100), ended: map[string]int{}}
	b.WorkerPool = &WorkerPool[string]{
		Queue:     workqueue.NewTyped[string](),
		Workspace: func(k string) string { ws, _, _ := strings.Cut(k, "/"); return ws },
		Do:        b.do, Workers: workers, Clock: clock.RealClock{}, DetachAfter: time.Millisecond,
	}
	var run sync.WaitGroup
	run.Go(func() { b.Run(t.Context()) })
	t.Cleanup(func() {
		b.Queue.ShutDown()
		run.Wait()
	})
	return b
}

func (b *bench) do(_ context.Context, k string) {
	if b.Workspace(k) != "slow" {
		b.done <- k
		return
	}
	b.note(1, "")
	<-b.unblock
	b.note(-1, k)
}

func (b *bench) note(n int, ended string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.slow += n
	b.most = max(b.most, b.slow)
	if ended != "" {
		b.ended[ended]++
	}
}

func (b *bench) await(t *testing.T, k string) {
	t.Helper()
	select {
	case got := <-b.done:
		if got != k {
			t.Fatalf("done: %s, want %s", got, k)
		}
	case <-time.After(time.Minute):
		t.Fatalf("%s waits for a workspace that hangs", k)
	}
}

func TestSlowWorkspaceDoesNotBlockOthers(t *testing.T) {
	b := start(t)
	items := 20 * workers
	for range 2 { // Adding an item that is already waiting does not duplicate it.
		for i := range items {
			b.Queue.Add(fmt.Sprintf("slow/%d", i))
		}
		b.Queue.Add("other/x")
		b.await(t, "other/x")
	}
	// A worker moves on to the next item after DetachAfter, even if the previous item's goroutine
	// has not started yet. Some slow items may therefore not be counted yet, so poll the count.
	testwait.Until(t, "the slow workspace runs one item per worker", func() error {
		b.mu.Lock()
		defer b.mu.Unlock()
		if b.slow < workers {
			return fmt.Errorf("%d of %d", b.slow, workers)
		}
		return nil
	})
	close(b.unblock)
	testwait.Until(t, "all waiting items have finished", func() error {
		b.mu.Lock()
		defer b.mu.Unlock()
		if len(b.ended) < items {
			return fmt.Errorf("%d of %d", len(b.ended), items)
		}
		return nil
	})
	b.Queue.Add("other/y")
	b.await(t, "other/y")
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.most != workers {
		t.Errorf("%d items of one workspace at once, want %d", b.most, workers)
	}
}

func TestItemNeverRunsConcurrently(t *testing.T) {
	b := start(t)
	b.Queue.Add("slow/x")
	b.Queue.Add("other/x")
	b.await(t, "other/x")
	for i := range 10 {
		b.Queue.Add("slow/x")
		b.Queue.Add(fmt.Sprintf("other/%d", i))
		b.await(t, fmt.Sprintf("other/%d", i))
	}
	close(b.unblock)
	b.Queue.ShutDownWithDrain()
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.most != 1 {
		t.Errorf("the item ran %d times concurrently, want 1", b.most)
	}
}
