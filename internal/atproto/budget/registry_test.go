package budget

import (
	"fmt"
	"runtime"
	"testing"
	"time"
)

// The registry must return the same budget for a server as long as a caller still references that
// budget. After the last reference is gone, the registry must drop the budget.
func TestUnusedBudgetsAreCollected(t *testing.T) {
	t.Parallel()
	r := NewRegistry(Options{})
	used := r.For("https://pds.example.com")
	for i := range 1000 {
		r.For(fmt.Sprintf("https://pds-%d.example.com", i))
	}
	left := func() int {
		r.mu.Lock()
		defer r.mu.Unlock()
		return len(r.hosts)
	}
	for end := time.Now().Add(time.Minute); left() > 1; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("%d hosts are kept, want 1", left())
		}
		runtime.GC()
	}
	if r.For("https://PDS.example.com/") != used {
		t.Error("the host that is in use has two budgets")
	}
	runtime.KeepAlive(used)
}
