package bench

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/workqueue"
)

// BenchmarkContention measures patches of one object by many clients while its record is edited at the
// PDS. The clients do not retry, so every 429 and 504 counts as a failure.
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
