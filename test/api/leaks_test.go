package api

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"runtime"
	"strings"
	"testing"
)

// rounds returns the number of repetitions for a leak test. It returns the larger number if
// INFRA_SOAK is set, as it is in `make soak`.
func rounds(few, many int) int {
	if os.Getenv("INFRA_SOAK") != "" {
		return many
	}
	return few
}

// The tests in this file measure the whole process, so they must not run in parallel with other
// tests.

// count returns the number of series in the metric family. It does not count histogram buckets.
func (f family) count() (n int) {
	for _, s := range f.series {
		if !strings.HasSuffix(s.name, "_bucket") {
			n++
		}
	}
	return n
}

// Health probes and scrapes do not add series to any metric.
func TestProbesMakeNoSeries(t *testing.T) {
	e := newEnv(t, onEmbedded(t))
	probe := func(times int) {
		for range times {
			for _, path := range []string{"/livez", "/readyz", "/healthz", "/readyz?verbose", "/readyz/etcd", "/metrics"} {
				e.must(t, request{path: path, accept: "text/plain"})
			}
		}
	}
	e.createAndSync(t, newInfra("a", "x"))
	probe(5)
	before := e.scrape(t)
	n := rounds(50, 2000)
	probe(n)
	after := e.scrape(t)
	for name, f := range after {
		// Background activity can add a few series, but not one for each probe.
		if grown := f.count() - before[name].count(); grown >= n {
			t.Errorf("%s has %d more series after %d probes", name, grown, n)
		}
	}
}

// Closed watches leak no goroutines.
func TestWatchesLeaveNothing(t *testing.T) {
	e := newEnv(t, onEmbedded(t))
	e.createAndSync(t, newInfra("a", "x"))
	rv := e.rv(t)
	open := func(n int) {
		for i := range n {
			ctx, cancel := context.WithCancel(t.Context())
			query := []string{"?watch=1&resourceVersion=" + rv, "?watch=1&sendInitialEvents=true&allowWatchBookmarks=true&resourceVersionMatch=NotOlderThan"}[i%2]
			resp, err := e.open(ctx, request{path: infras + query})
			if err != nil || resp.StatusCode != http.StatusOK {
				t.Fatalf("watch %d: %v %v", i, resp, err)
			}
			cancel()
			_ = resp.Body.Close()
		}
	}
	open(20)
	var before int
	stable := 0
	waitFor(t, "a stable number of goroutines", func() error {
		now := runtime.NumGoroutine()
		if stable++; now != before {
			before, stable = now, 0
		}
		if stable < 20 {
			return fmt.Errorf("%d goroutines", now)
		}
		return nil
	})
	n := rounds(200, 1000)
	open(n)
	waitFor(t, "the end of the watches", func() error {
		if now := runtime.NumGoroutine(); now > before+20 {
			return fmt.Errorf("%d goroutines after %d watches, %d before", now, n, before)
		}
		return nil
	})
}
