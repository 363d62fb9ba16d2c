//go:build postgres

package pgetcd_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"socialweb.computer/infra-apiserver/internal/storage/pgetcd"
	"socialweb.computer/infra-apiserver/internal/testutil/testpostgres"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// TestDumpUnderLoad runs pg_dump during heavy writes. The dump must be a consistent snapshot at one
// revision. It must include every write that was acknowledged before the dump started.
func TestDumpUnderLoad(t *testing.T) {
	db := testpostgres.New(t)
	c := client(t, start(t, pgetcd.Config{Database: db.DSN()}))
	w := startWriters(t, c)
	w.more(t, 500)
	before := put(t, c, "before", "1")
	saved := testpostgres.New(t)
	saved.Restore(t, db.Dump(t))
	w.stop.Store(true)
	w.running.Wait()
	restored := client(t, start(t, pgetcd.Config{Database: saved.DSN()}))
	if got := value(t, restored, "before"); got != "1" {
		t.Errorf("value written before the dump = %q, want 1", got)
	}
	// The restored server skipped revisions at startup, so its current revision is not the dump's
	// revision. Use the highest revision of any key instead.
	all := must[*clientv3.GetResponse](t)(restored.Get(t.Context(), "", clientv3.WithPrefix()))
	at := before
	for _, kv := range all.Kvs {
		at = max(at, kv.ModRevision)
	}
	then := must[*clientv3.GetResponse](t)(c.Get(t.Context(), "", clientv3.WithPrefix(), clientv3.WithRev(at)))
	if fmt.Sprint(all.Kvs) != fmt.Sprint(then.Kvs) {
		t.Errorf("the dump contains %v, want the state at revision %d: %v", all.Kvs, at, then.Kvs)
	}
}

// TestRestoreUnderRunningServer restores an older backup while a server is running. The server must
// report data loss, and must not accept a partially restored store.
func TestRestoreUnderRunningServer(t *testing.T) {
	db := testpostgres.New(t)
	s := start(t, pgetcd.Config{Database: db.DSN()})
	c := client(t, s)
	put(t, c, "saved", "1")
	dump := db.Dump(t)
	put(t, c, "lost", "1")
	db.Exec(t, "DROP SCHEMA infra CASCADE")
	db.Restore(t, dump)
	<-s.Failed()
	wantError(t, "UnusableReason", s.UnusableReason(), pgetcd.ErrLost)
	testwait.Until(t, "the store is marked as lost", func() error {
		var missing bool
		if db.Get(t, "SELECT missing IS NOT NULL FROM infra.store", &missing); !missing {
			return errors.New("store.missing is NULL")
		}
		return nil
	})
}

// TestBigValues checks that values up to etcd's size limit are accepted and survive a restart.
func TestBigValues(t *testing.T) {
	store, biggest := newStore(t), strings.Repeat("x", 3<<19-100)
	s := start(t, store)
	put(t, dial(t, s), "big", biggest)
	_, err := client(t, s).Put(t.Context(), "bigger", biggest+biggest[:200])
	wantError(t, "Put above the limit", err, rpctypes.ErrRequestTooLarge)
	if got := value(t, dial(t, start(t, store)), "big"); got != biggest {
		t.Errorf("read %d bytes, want the %d that were written", len(got), len(biggest))
	}
}
