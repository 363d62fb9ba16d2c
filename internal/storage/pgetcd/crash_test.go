//go:build postgres

package pgetcd_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"socialweb.computer/infra-apiserver/internal/storage/pgetcd"
	"socialweb.computer/infra-apiserver/internal/testutil/testpostgres"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// writers is a group of goroutines that write until stop is set. Each goroutine has its own key,
// and records which writes were acknowledged.
type writers struct {
	running sync.WaitGroup
	stop    atomic.Bool
	count   atomic.Int64
	acked   sync.Map // revision → key=value
}

func startWriters(t *testing.T, clients ...*clientv3.Client) *writers {
	w := &writers{}
	for n := range 4 * len(clients) {
		c := clients[n%len(clients)]
		w.running.Go(func() {
			for i := 0; !w.stop.Load(); i++ {
				key, value := fmt.Sprint("/w/", n), fmt.Sprint(i)
				// A failed write may still take effect, so the next write uses a different value.
				if r, err := c.Put(t.Context(), key, value); err == nil {
					w.acked.Store(r.Header.Revision, key+"="+value)
					w.count.Add(1)
				}
			}
		})
	}
	return w
}

// more waits until n more writes have been acknowledged.
func (w *writers) more(t *testing.T, n int64) {
	t.Helper()
	want := w.count.Load() + n
	testwait.Until(t, "writes are acknowledged", func() error {
		if is := w.count.Load(); is < want {
			return fmt.Errorf("%d of %d", is, want)
		}
		return nil
	})
}

// check stops the writers. It then checks that the watch, which started at the first revision, has
// delivered every acknowledged write.
func (w *writers) check(t *testing.T, c *clientv3.Client, seen clientv3.WatchChan) {
	t.Helper()
	w.stop.Store(true)
	w.running.Wait()
	last := put(t, c, "/w/end", "")
	events, revision := map[int64]string{}, int64(0)
	for revision < last {
		r := <-seen
		if err := r.Err(); err != nil {
			t.Fatalf("the watch ended: %v", err)
		}
		for _, e := range r.Events {
			if e.Kv.ModRevision <= revision {
				t.Errorf("revision %d follows %d, want increasing revisions", e.Kv.ModRevision, revision)
			}
			revision = e.Kv.ModRevision
			events[revision] = string(e.Kv.Key) + "=" + string(e.Kv.Value)
		}
	}
	lost := 0
	w.acked.Range(func(at, what any) bool {
		if events[at.(int64)] != what {
			lost++
		}
		return true
	})
	if lost > 0 {
		t.Errorf("%d of %d acknowledged writes are not in the history", lost, w.count.Load())
	}
}

// watchAll watches the writers' keys from the first revision.
func watchAll(t *testing.T, c *clientv3.Client) clientv3.WatchChan {
	return c.Watch(clientv3.WithRequireLeader(t.Context()), "/w/", clientv3.WithPrefix(), clientv3.WithRev(1))
}

// TestCrashes repeatedly kills PostgreSQL while two servers are writing. It checks that no
// acknowledged write is lost, and that each watch sees all writes in order.
func TestCrashes(t *testing.T) {
	const between = 200
	db := testpostgres.New(t)
	store := pgetcd.Config{Database: db.DSN()}
	one, other := client(t, start(t, store)), client(t, start(t, store))
	seen := []clientv3.WatchChan{watchAll(t, one), watchAll(t, other)}
	w := startWriters(t, one, other)
	for _, how := range []syscall.Signal{syscall.SIGQUIT, syscall.SIGKILL, syscall.SIGINT} {
		w.more(t, between)
		db.Stop(how)
		if err := db.Start(); err != nil {
			t.Fatal(err)
		}
	}
	w.more(t, between)
	for i, c := range []*clientv3.Client{one, other} {
		w.check(t, c, seen[i])
	}
}

// addressFile is a file that contains a database's address. When a managed database fails over, its
// DNS record changes. A test simulates that by rewriting the file.
type addressFile string

func newAddress(t *testing.T, db *testpostgres.Server) addressFile {
	f := addressFile(filepath.Join(t.TempDir(), "address"))
	f.pointTo(t, db)
	return f
}

func (f addressFile) pointTo(t *testing.T, to *testpostgres.Server) {
	t.Helper()
	f.pointToAs(t, to, "postgres")
}

func (f addressFile) pointToAs(t *testing.T, to *testpostgres.Server, user string) {
	t.Helper()
	if err := os.WriteFile(string(f), []byte(to.DSN()+" user="+user+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
}

// TestFailover replaces the primary with a synchronous standby at the same address. All
// acknowledged writes must survive, and existing watches must continue.
func TestFailover(t *testing.T) {
	primary := testpostgres.New(t)
	address := newAddress(t, primary)
	standby := primary.Standby(t, true)
	c := client(t, start(t, pgetcd.Config{Database: string(address)}))
	seen, w := watchAll(t, c), startWriters(t, c)
	w.more(t, 200)
	primary.Stop(syscall.SIGKILL)
	standby.Promote(t)
	standby.Exec(t, "ALTER SYSTEM RESET synchronous_standby_names")
	standby.Exec(t, "SELECT pg_reload_conf()")
	address.pointTo(t, standby)
	w.more(t, 200)
	w.check(t, c, seen)
}

// TestLossyFailover promotes a standby that lacks the last commits. The server must report the
// missing revision and stop, and no other server may start. The test then accepts the loss, as an
// administrator would. New writes must not reuse the lost revisions.
func TestLossyFailover(t *testing.T) {
	primary := testpostgres.New(t)
	address := newAddress(t, primary)
	standby := primary.Standby(t, false)
	store := pgetcd.Config{Database: string(address)}
	s := start(t, store)
	c := client(t, s)
	put(t, c, "kept", "1")
	caughtUp(t, primary)
	standby.Stop(syscall.SIGQUIT)
	last := put(t, c, "lost", "1")
	primary.Stop(syscall.SIGKILL)
	if err := standby.Start(); err != nil {
		t.Fatal(err)
	}
	standby.Promote(t)
	address.pointTo(t, standby)

	<-s.Failed()
	want := fmt.Sprintf("revision %d is missing", last)
	if why := s.UnusableReason(); why == nil || !strings.Contains(why.Error(), want) {
		t.Errorf("UnusableReason = %v, want %q", why, want)
	}
	if _, err := c.Get(t.Context(), "kept"); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("Get = %v, want %q", err, want)
	}
	testwait.Until(t, "the store is marked as lost", func() error {
		another, err := pgetcd.Start(t.Context(), store)
		if err == nil {
			another.Close()
			return errors.New("another server started")
		}
		wantError(t, "Start", err, pgetcd.ErrLost)
		return nil
	})
	standby.Exec(t, "UPDATE infra.store SET missing = NULL")
	again := client(t, start(t, store))
	if revision := put(t, again, "next", "1"); revision <= last {
		t.Errorf("revision = %d, want more than the lost revision %d", revision, last)
	}
	if value(t, again, "kept") != "1" || value(t, again, "lost") != "" {
		t.Error("the store differs from the standby's data")
	}
}

// caughtUp waits until the standby has replayed the primary's whole WAL.
func caughtUp(t *testing.T, primary *testpostgres.Server) {
	t.Helper()
	testwait.Until(t, "the standby has caught up", func() error {
		var has bool
		primary.Get(t, "SELECT coalesce(bool_and(replay_lsn >= pg_current_wal_lsn()), false) FROM pg_stat_replication", &has)
		if !has {
			return errors.New("it is behind")
		}
		return nil
	})
}
