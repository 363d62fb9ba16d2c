package bench

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/workqueue"
)

// In BenchmarkContention, many clients patch one object while the object's record is edited at the
// PDS. The clients do not retry, so every 429 or 504 response counts as a failure.
func BenchmarkContention(b *testing.B) {
	const clients, patches, editEvery, puts = 50, 1000, 10, 100
	var cid string
	e := start(b, func(e *env) {
		var err error
		if _, err = e.put(b.Context(), "contended", "initial", ""); err != nil {
			b.Fatal(err)
		}
		if cid, err = e.put(b.Context(), "direct", "initial", ""); err != nil {
			b.Fatal(err)
		}
	})
	var direct times
	for i := range puts {
		begin := time.Now()
		var err error
		if cid, err = e.put(b.Context(), "direct", fmt.Sprint("put ", i), cid); err != nil {
			b.Fatal(err)
		}
		direct = append(direct, time.Since(begin))
	}

	var failed atomic.Int64
	latencies := make(times, patches)
	begin := time.Now()
	workqueue.ParallelizeUntil(b.Context(), clients, patches, func(i int) {
		if i%editEvery == 0 {
			in := map[string]any{"repo": e.did(), "collection": collection, "rkey": "contended", "record": record(fmt.Sprint("edit ", i))}
			if err := e.xrpc(b.Context(), http.MethodPost, "com.atproto.repo.putRecord", in, nil); err != nil {
				b.Errorf("edit the record: %v", err)
			}
		}
		sent := time.Now()
		err := e.client.SocialwebV1alpha1().RESTClient().Patch(types.MergePatchType).Resource("infras").Name("contended").
			Body(fmt.Appendf(nil, `{"metadata":{"labels":{"client-%d":"%d"}},"spec":{"description":"patch %d"}}`, i%clients, i, i)).
			MaxRetries(0).Do(b.Context()).Error()
		latencies[i] = time.Since(sent)
		if err != nil && failed.Add(1) == 1 {
			b.Logf("patch %d failed after %s: %v", i, latencies[i], err)
		}
	})
	each := time.Since(begin) / patches

	add(b, result{
		what: fmt.Sprintf("%d clients patch one object while its record is edited: failures", clients),
		ours: fmt.Sprintf("%d failed", failed.Load()), theirs: fmt.Sprintf("%d patches, during %d edits", patches, patches/editEvery), goal: "≤ 0",
		where: "the patches wait in the account's write queue, in the order of their arrival",
	}, float64(failed.Load()))
	add(b, result{
		what: "The same: time per patch", ours: fmt.Sprintf("%s; a client waits %s", each.Round(100*time.Microsecond), latencies),
		theirs: "one putRecord: " + direct.String(), goal: "—",
		where: "one putRecord and two etcd transactions per patch, and a failed swap and an ingest for each edit",
	}, ratio(each, direct.median()))
}

// BenchmarkAnnotations measures how long many clients take to add annotations to one object.
// Meanwhile, the object's status is written 20 times a second, and its record is edited 10 times a
// second. In the baseline, a single client adds the same annotations to an object without other
// writers.
func BenchmarkAnnotations(b *testing.B) {
	const clients, patches = 50, 1000
	e := start(b, func(e *env) {
		for _, name := range []string{"contended", "quiet"} {
			if _, err := e.put(b.Context(), name, "initial", ""); err != nil {
				b.Fatal(err)
			}
		}
	})
	var timedOut, failed atomic.Int64
	patch := func(name, body string, subresource ...string) {
		err := e.client.SocialwebV1alpha1().RESTClient().Patch(types.MergePatchType).Resource("infras").Name(name).SubResource(subresource...).
			Body([]byte(body)).MaxRetries(0).Do(b.Context()).Error()
		if apierrors.IsTimeout(err) {
			timedOut.Add(1)
		}
		if err != nil && failed.Add(1) == 1 {
			b.Logf("patch %s of %s failed: %v", body, name, err)
		}
	}
	annotate := func(name string, workers int) (cpu time.Duration) {
		before := e.cpu(b)
		workqueue.ParallelizeUntil(b.Context(), workers, patches, func(i int) {
			patch(name, fmt.Sprintf(`{"metadata":{"annotations":{"example.com/a%d":"v"}}}`, i))
		})
		return e.cpu(b) - before
	}
	alone := annotate("quiet", 1)

	stopStatus := repeat(b, 50*time.Millisecond, func(i int) {
		patch("contended", fmt.Sprintf(
			`{"status":{"conditions":[{"type":"Example","status":"True","reason":"Written","message":"%d","lastTransitionTime":"2026-01-01T00:00:00Z"}]}}`, i), "status")
	})
	stopEdits := repeat(b, 100*time.Millisecond, func(i int) {
		in := map[string]any{"repo": e.did(), "collection": collection, "rkey": "contended", "record": record(fmt.Sprint("edit ", i))}
		if err := e.xrpc(b.Context(), http.MethodPost, "com.atproto.repo.putRecord", in, nil); err != nil {
			b.Errorf("edit the record: %v", err)
		}
	})
	contended := annotate("contended", clients)
	statuses, edits := stopStatus(), stopEdits()

	add(b, result{
		what: fmt.Sprintf("%d clients annotate one object while its status and record are written: failures", clients),
		ours: fmt.Sprintf("%d failed, %d of them with 504", failed.Load(), timedOut.Load()), goal: "≤ 0",
		theirs: fmt.Sprintf("%d patches, during %d status writes and %d edits", patches, statuses, edits),
		where:  "the patches of a contended object run one at a time, in the order of their arrival",
	}, float64(failed.Load()))
	add(b, result{
		what: "The same: CPU time of the server", ours: contended.String(), theirs: "one client and no other writer: " + alone.String(), goal: "≤ 3",
		where: "ingesting each edit, and recomputing each patch that conflicts with an ingest",
	}, ratio(contended, alone))
}

// repeat calls the write function once per interval, even if earlier calls are still running. The
// returned function stops the repetition, waits for the running calls, and returns the total number
// of calls.
func repeat(b *testing.B, interval time.Duration, write func(i int)) (stop func() int) {
	b.Helper()
	ctx, cancel := context.WithCancel(b.Context())
	var wg sync.WaitGroup
	started := 0
	wg.Go(func() {
		for tick := time.Tick(interval); ; started++ {
			select {
			case <-ctx.Done():
				return
			case <-tick:
			}
			i := started
			wg.Go(func() { write(i) })
		}
	})
	return func() int {
		cancel()
		wg.Wait()
		return started
	}
}
