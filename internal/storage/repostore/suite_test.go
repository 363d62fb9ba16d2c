package repostore

import (
	"context"
	"testing"

	"k8s.io/apiserver/pkg/storage"
	"k8s.io/apiserver/pkg/storage/cacher/metrics"
	"k8s.io/component-base/metrics/testutil"
)

// suiteCase runs one function of the upstream storage suite, k8s.io/apiserver/pkg/storage/testing.
// Several cases can run the same function in different ways.
type suiteCase struct {
	// function is the name of the upstream function. variant distinguishes several cases for one
	// function.
	function, variant string
	// The options field configures the environment. The "before" function runs before the case, and
	// changes global state such as feature gates. A case that has such a function does not run in
	// parallel with others.
	options suiteOptions
	before  func(t *testing.T)
	run     func(ctx context.Context, t *testing.T, r suiteRun)
	// setsGate is true if the upstream function sets a feature gate. Such a case must not run in
	// parallel with others.
	setsGate bool
	// timed is true if the upstream function asserts its own duration, so other cases must not compete with it.
	timed bool
	// If notRaw is set, it is the reason for skipping the case in raw mode. notCached is the reason
	// for skipping it in cached mode.
	notRaw, notCached string
	// note is a remark for the generated document.
	note string
}

// suiteRun is one run of a case.
type suiteRun struct {
	*suiteEnv
	s      suiteStore // the storage under test
	cached bool
}

func (c suiteCase) name() string {
	if c.variant == "" {
		return c.function
	}
	return c.function + "/" + c.variant
}

// plain adapts an upstream function that needs only the storage.
func plain(f func(context.Context, *testing.T, storage.Interface)) func(context.Context, *testing.T, suiteRun) {
	return func(ctx context.Context, t *testing.T, r suiteRun) { f(ctx, t, r.s) }
}

func suiteCases() []suiteCase { return append(storeCases(), watchCases()...) }

// TestStorageSuiteRaw runs the suite against the Store.
func TestStorageSuiteRaw(t *testing.T) {
	if raceDetector {
		t.Skip("under the race detector the cached half is enough: it runs the same Store, and more at once")
	}
	allowUnsafeDeletion(t)
	for _, c := range suiteCases() {
		if c.notRaw == "" {
			t.Run(c.name(), func(t *testing.T) { c.do(t, false) })
		}
	}
}

// TestStorageSuiteCached runs the suite against the Store behind the real Cacher, as Decorator
// assembles them.
func TestStorageSuiteCached(t *testing.T) {
	metrics.Register()
	allowUnsafeDeletion(t)
	t.Cleanup(func() { // runs after the parallel cases
		checks, err := testutil.GetCounterMetricValue(metrics.StorageConsistencyCheckTotal.WithLabelValues("", podResource.Resource, "success"))
		if err != nil || checks == 0 {
			t.Errorf("the Cacher's consistency check passed %v times (%v), want some", checks, err)
		}
	})
	for _, c := range suiteCases() {
		if c.notCached == "" {
			t.Run(c.name(), func(t *testing.T) { c.do(t, true) })
		}
	}
}

func (c suiteCase) do(t *testing.T, cached bool) {
	if c.before != nil {
		c.before(t)
	} else if !c.setsGate && !c.timed {
		t.Parallel() // Each case has its own store and PDS.
	}
	e := newSuiteEnv(t, c.options, cached)
	c.run(context.Background(), t, suiteRun{suiteEnv: e, s: e.under(), cached: cached})
}
