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

// writers put values to keys of their own until stop, one after the other, and remember what was
// acknowledged.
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
				// An error leaves open whether it was written: the next value is another one.
				if r, err := c.Put(t.Context(), key, value); err == nil {
					w.acked.Store(r.Header.Revision, key+"="+value)
					w.count.Add(1)
				}
			}
		})
	}
	return w
}

// more waits until that many more were acknowledged.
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

// check ends the writers, and looks for all that was acknowledged in what a watch from the
// beginning on has seen.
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
				t.Errorf("revision %d after %d", e.Kv.ModRevision, revision)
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

// watchAll from the beginning on.
func watchAll(t *testing.T, c *clientv3.Client) clientv3.WatchChan {
	return c.Watch(clientv3.WithRequireLeader(t.Context()), "/w/", clientv3.WithPrefix(), clientv3.WithRev(1))
}

// TestCrashes: PostgreSQL is killed again and again below two servers that are written to. Nothing
// that was acknowledged is lost, and each watch sees all in one order.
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

// addressFile has the name of a database, as DNS has it of a managed one.
type addressFile string

func newAddress(t *testing.T, db *testpostgres.Server) addressFile {
	f := addressFile(filepath.Join(t.TempDir(), "address"))
	f.lead(t, db)
	return f
}

func (f addressFile) lead(t *testing.T, to *testpostgres.Server) {
	t.Helper()
	f.leadAs(t, to, "postgres")
}

func (f addressFile) leadAs(t *testing.T, to *testpostgres.Server, user string) {
	t.Helper()
	if err := os.WriteFile(string(f), []byte(to.DSN()+" user="+user+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
}

// TestFailover: the primary is gone, and a standby that had to confirm each commit takes its place
// behind the same name. Everything that was acknowledged is there, and every watch goes on.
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
	address.lead(t, standby)
	w.more(t, 200)
	w.check(t, c, seen)
}

// TestLossyFailover: the standby lacked the last commits. The server says which revision is missing
// and ends, no other one starts, and after the loss was accepted no revision comes again.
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
	address.lead(t, standby)

	<-s.Failed()
	want := fmt.Sprintf("revision %d is missing", last)
	if why := s.UnusableReason(); why == nil || !strings.Contains(why.Error(), want) {
		t.Errorf("it ended: %v", why)
	}
	if _, err := c.Get(t.Context(), "kept"); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("a read: %v", err)
	}
	testwait.Until(t, "the others are told", func() error {
		another, err := pgetcd.Start(t.Context(), store)
		if err == nil {
			another.Close()
			return errors.New("one started")
		}
		wantError(t, "a start", err, pgetcd.ErrLost)
		return nil
	})
	standby.Exec(t, "UPDATE infra.store SET missing = NULL")
	again := client(t, start(t, store))
	if revision := put(t, again, "next", "1"); revision <= last {
		t.Errorf("revision %d comes again after %d", revision, last)
	}
	if value(t, again, "kept") != "1" || value(t, again, "lost") != "" {
		t.Error("it has something else than the standby had")
	}
}

// caughtUp waits until the standby has all that the primary has.
func caughtUp(t *testing.T, primary *testpostgres.Server) {
	t.Helper()
	testwait.Until(t, "the standby has it", func() error {
		var has bool
		primary.Get(t, "SELECT coalesce(bool_and(replay_lsn >= pg_current_wal_lsn()), false) FROM pg_stat_replication", &has)
		if !has {
			return errors.New("it is behind")
		}
		return nil
	})
}
