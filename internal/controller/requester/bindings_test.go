package requester

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/utils/clock"
)

// If several contracts are requested together, the requester reads their deployment only once and
// caches the result. The cached result expires, and errors are not cached.
func TestBindings(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBindingCache(clock.RealClock{})
		var reads atomic.Int32
		ask := func(repo string, err error) {
			t.Helper()
			got, gotErr := b.of("uid", func() (string, error) {
				reads.Add(1)
				time.Sleep(10 * time.Millisecond)
				return repo, err
			})
			if got != repo || !errors.Is(gotErr, err) {
				t.Errorf("got %q, %v, want %q, %v", got, gotErr, repo, err)
			}
		}
		ask("", errors.New("unavailable"))
		var all sync.WaitGroup
		for range 100 {
			all.Go(func() { ask("one", nil) })
		}
		all.Wait()
		ask("one", nil)
		time.Sleep(bindingTTL)
		ask("another", nil)
		if n := reads.Load(); n != 3 {
			t.Errorf("%d reads, want 3", n)
		}
	})
}
