package repostore

import (
	"sync"
	"testing"
	"time"
)

// gates pauses goroutines at failpoints, so that a test controls the order of their steps.
// It also shortens the backoff of retry loops to a millisecond.
type gates struct {
	mu     sync.Mutex
	closed map[string]*gate
	seen   map[string]int
	last   chan struct{} // closed and replaced at each step
}

// gate pauses the next goroutine that reaches a given failpoint.
type gate struct {
	point   string
	arrived chan struct{}
	open    chan struct{}
}

func newGates() *gates {
	return &gates{closed: map[string]*gate{}, seen: map[string]int{}, last: make(chan struct{})}
}

// The hub calls step at every failpoint. If a test has set a gate there, step blocks until the gate
// is released.
func (g *gates) step(point string) bool {
	g.mu.Lock()
	g.seen[point]++
	close(g.last)
	g.last = make(chan struct{})
	at := g.closed[point]
	delete(g.closed, point)
	g.mu.Unlock()
	if at != nil {
		close(at.arrived)
		<-at.open
	}
	if point == "pause" {
		time.Sleep(time.Millisecond)
		return true
	}
	return false
}

// stop returns a gate that pauses the next goroutine to reach the failpoint.
func (g *gates) stop(point string) *gate {
	g.mu.Lock()
	defer g.mu.Unlock()
	at := &gate{point: point, arrived: make(chan struct{}), open: make(chan struct{})}
	g.closed[point] = at
	return at
}

// testTimeout is how long a test waits for an expected event.
const testTimeout = 2 * time.Minute

// reached waits until a goroutine is paused at the gate.
func (g *gate) reached(t testing.TB) {
	t.Helper()
	select {
	case <-g.arrived:
	case <-time.After(testTimeout):
		t.Fatalf("timed out waiting for a goroutine to reach %s", g.point)
	}
}

func (g *gate) release() { close(g.open) }

// passed waits until goroutines have passed a failpoint n more times. Retry loops pass
// the failpoint "pause" between attempts. A test can wait for that failpoint to confirm that an
// operation keeps retrying.
func (g *gates) passed(t testing.TB, point string, n int) {
	t.Helper()
	g.mu.Lock()
	want := g.seen[point] + n
	g.mu.Unlock()
	deadline := time.After(testTimeout)
	for {
		g.mu.Lock()
		ok, last := g.seen[point] >= want, g.last
		g.mu.Unlock()
		if ok {
			return
		}
		select {
		case <-last:
		case <-deadline:
			t.Fatalf("timed out waiting for goroutines to pass %s", point)
		}
	}
}

// awaitResult waits for the result of an operation.
func awaitResult(t testing.TB, what string, c <-chan result) result {
	t.Helper()
	select {
	case r := <-c:
		return r
	case <-time.After(testTimeout):
		t.Fatalf("timed out waiting for %s", what)
		return result{}
	}
}
