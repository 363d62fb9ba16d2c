//go:build postgres

package pgetcd_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"socialweb.computer/infra-apiserver/internal/storage/pgetcd"
)

// TestTwoServers writes the same keys through two servers concurrently. Each key must be created
// only once. Each server must see the writes that the other server has acknowledged. Both servers
// must report the same history.
func TestTwoServers(t *testing.T) {
	const keys, writers = 100, 8
	store := newStore(t)
	clients := []*clientv3.Client{client(t, start(t, store)), client(t, start(t, store))}
	var created atomic.Int64
	var writing sync.WaitGroup
	for w := range writers {
		one, other := clients[w%2], clients[1-w%2]
		writing.Go(func() {
			for i := range keys {
				key := fmt.Sprint("k/", i)
				r, err := one.Txn(t.Context()).If(clientv3.Compare(clientv3.CreateRevision(key), "=", 0)).Then(clientv3.OpPut(key, fmt.Sprint(w))).Commit()
				if err != nil {
					t.Error(err)
					return
				}
				if r.Succeeded {
					created.Add(1)
				}
				own := fmt.Sprint("own/", w)
				if _, err := one.Put(t.Context(), own, key); err != nil {
					t.Error(err)
					return
				}
				if read, err := other.Get(t.Context(), own); err != nil || len(read.Kvs) != 1 || string(read.Kvs[0].Value) != key {
					t.Errorf("%s was written to one server, and the other reads %v, %v", key, read, err)
					return
				}
			}
		})
	}
	writing.Wait()
	if created.Load() != keys {
		t.Errorf("%d creates succeeded, want %d", created.Load(), keys)
	}
	var histories [2][]string
	for i, c := range clients {
		histories[i] = eventsOf(t, c, "", 1)
		histories[i] = histories[i][:keys+keys*writers]
	}
	if !slices.Equal(histories[0], histories[1]) {
		t.Errorf("the histories differ:\n%q\n%q", histories[0], histories[1])
	}
}

// TestRestart checks that data and history survive a restart. The restarted server must also skip
// ahead, so that it does not reuse revisions that may have been lost.
func TestRestart(t *testing.T) {
	store := newStore(t)
	first, err := pgetcd.Start(t.Context(), store)
	if err != nil {
		t.Fatal(err)
	}
	c1 := client(t, first)
	revision := put(t, c1, "a", "1")
	put(t, c1, "b", "1")
	must[*clientv3.DeleteResponse](t)(c1.Delete(t.Context(), "b"))
	first.Close()
	c := client(t, start(t, store))
	r := must[*clientv3.GetResponse](t)(c.Get(t.Context(), "", clientv3.WithPrefix()))
	if len(r.Kvs) != 1 || string(r.Kvs[0].Value) != "1" || r.Kvs[0].ModRevision != revision {
		t.Errorf("keys = %v, want only a at its original revision", r.Kvs)
	}
	if r.Header.Revision <= pgetcd.RevisionGap {
		t.Errorf("revision after a restart = %d, want more than RevisionGap", r.Header.Revision)
	}
	resp := <-c.Watch(t.Context(), "", clientv3.WithPrefix(), clientv3.WithRev(revision+1))
	if len(resp.Events) != 2 {
		t.Errorf("watch response = %+v, want the 2 events from before the restart", resp)
	}
}

// TestCompaction checks that a compaction leaves only the current version of each key in the
// database.
func TestCompaction(t *testing.T) {
	store := newStore(t)
	c := client(t, start(t, store))
	for i := range 50 {
		put(t, c, fmt.Sprint("k/", i%5), fmt.Sprint(i))
	}
	must[*clientv3.DeleteResponse](t)(c.Delete(t.Context(), "k/0"))
	last := put(t, c, "k/1", "last")
	must[*clientv3.CompactResponse](t)(c.Compact(t.Context(), last))
	var rows int
	database(t).Get(t, "SELECT count(*) FROM "+store.Schema+".log", &rows)
	if rows != 4 {
		t.Errorf("the log has %d rows, want 4", rows)
	}
	if got := value(t, client(t, start(t, store)), "k/1"); got != "last" {
		t.Errorf("value on a new server = %q, want last", got)
	}
}

// TestCutOffOverACompaction disconnects a server while the history is compacted. After it
// reconnects, the server must have the current state, and its watches must fail with the compaction
// error.
func TestCutOffOverACompaction(t *testing.T) {
	store, db := newStore(t), database(t)
	one := client(t, start(t, store))
	put(t, one, "a", "before")
	put(t, one, "deleted", "before")
	db.Exec(t, "CREATE ROLE other LOGIN SUPERUSER")
	cutOff := store
	cutOff.Database = strings.Replace(store.Database, "user=postgres", "user=other", 1)
	other := client(t, start(t, cutOff))
	watch := other.Watch(t.Context(), "b")
	db.Exec(t, "ALTER ROLE other NOLOGIN")
	db.Exec(t, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'other'")
	put(t, one, "a", "meanwhile")
	must[*clientv3.DeleteResponse](t)(one.Delete(t.Context(), "deleted"))
	put(t, one, "b", "")
	must[*clientv3.DeleteResponse](t)(one.Delete(t.Context(), "b"))
	must[*clientv3.CompactResponse](t)(one.Compact(t.Context(), put(t, one, "a", "after")))
	db.Exec(t, "ALTER ROLE other LOGIN")
	if got := value(t, other, "a"); got != "after" {
		t.Errorf("value = %q, want after", got)
	}
	if got := value(t, other, "deleted"); got != "" {
		t.Errorf("a deleted key is still %q", got)
	}
	if r := <-watch; r.CompactRevision == 0 {
		t.Errorf("watch response = %+v, want a compaction error", r)
	}
}
