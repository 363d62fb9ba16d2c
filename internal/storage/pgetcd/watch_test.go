//go:build postgres

package pgetcd_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"socialweb.computer/infra-apiserver/internal/storage/pgetcd"
)

// TestWatchOptions checks the watch options that TestSameAsEtcd does not use.
func TestWatchOptions(t *testing.T) {
	s := start(t, newStore(t))
	for name, c := range map[string]*clientv3.Client{"by gRPC": dial(t, s), "in process": client(t, s)} {
		t.Run(name, func(t *testing.T) {
			prefix := name + "/"
			first := put(t, c, prefix+"a", "1")
			puts := c.Watch(t.Context(), prefix, clientv3.WithPrefix(), clientv3.WithRev(first), clientv3.WithFilterDelete())
			deletions := c.Watch(t.Context(), prefix, clientv3.WithPrefix(), clientv3.WithFilterPut(), clientv3.WithProgressNotify())
			fromNow := c.Watch(t.Context(), prefix, clientv3.WithPrefix(), clientv3.WithCreatedNotify())
			<-fromNow // Wait until the watch is created.
			if err := c.RequestProgress(t.Context()); err != nil {
				t.Fatal(err)
			}
			must[*clientv3.DeleteResponse](t)(c.Delete(t.Context(), prefix+"a"))
			last := put(t, c, prefix+"b", "2")
			for what, w := range map[string]struct {
				watch clientv3.WatchChan
				want  string
			}{"puts": {puts, "PUT a, PUT b"}, "deletions": {deletions, "DELETE a"}, "all from now on": {fromNow, "DELETE a, PUT b"}} {
				var seen []string
				for len(seen) < strings.Count(w.want, ",")+1 {
					resp := <-w.watch
					if err := resp.Err(); err != nil {
						t.Fatal(err)
					}
					for _, e := range resp.Events {
						seen = append(seen, fmt.Sprint(e.Type, " ", strings.TrimPrefix(string(e.Kv.Key), prefix)))
					}
				}
				if got := strings.Join(seen, ", "); got != w.want {
					t.Errorf("%s: %s, want %s", what, got, w.want)
				}
			}
			// An idle watch receives progress notifications.
			for resp := range deletions {
				if resp.IsProgressNotify() && resp.Header.Revision >= last {
					break
				}
			}
		})
	}
}

// TestWatchesComeAndGo creates and cancels many watches on one busy stream. The client and the
// server then send messages to each other at the same time. They must not deadlock.
func TestWatchesComeAndGo(t *testing.T) {
	const callers, each = 16, 40
	c := client(t, start(t, newStore(t)))
	var calling sync.WaitGroup
	for n := range callers {
		calling.Go(func() {
			for i := range each {
				ctx, cancel := context.WithCancel(t.Context())
				key := fmt.Sprintf("k/%d/%d", n, i)
				seen := c.Watch(ctx, "k/", clientv3.WithPrefix(), clientv3.WithRev(1))
				if _, err := c.Put(ctx, key, ""); err != nil {
					t.Error(err)
				}
				if r := <-seen; r.Err() != nil {
					t.Error(r.Err())
				}
				cancel()
			}
		})
	}
	calling.Wait()
}

// TestLongHistory checks that the history in memory is bounded. Requests for older revisions fail
// with the compaction error, and the current state is complete.
func TestLongHistory(t *testing.T) {
	s := start(t, newStore(t))
	c, big := client(t, s), strings.Repeat("x", 1<<20)
	first := put(t, c, "a", "1")
	for i := range pgetcd.MaxHistory/len(big) + 2 {
		put(t, c, fmt.Sprint("big/", i%3), big)
	}
	resp := <-c.Watch(t.Context(), "a", clientv3.WithRev(first))
	if resp.CompactRevision <= first {
		t.Errorf("watch from the first revision = %+v, want a compaction error", resp)
	}
	if _, err := c.Get(t.Context(), "a", clientv3.WithRev(first)); err == nil {
		t.Error("Get at the first revision succeeded, want an error")
	}
	if got := value(t, c, "a"); got != "1" {
		t.Errorf("value = %q, want 1", got)
	}
}
