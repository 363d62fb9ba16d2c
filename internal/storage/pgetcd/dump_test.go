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

// TestDumpUnderLoad: a pg_dump while much is written has the store at one revision: all that was
// acknowledged before, and of what came later a part without gaps.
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
		t.Errorf("what was written before is %q", got)
	}
	// Its own start leapt, so what it was saved at is the highest revision of a key.
	all := must[*clientv3.GetResponse](t)(restored.Get(t.Context(), "", clientv3.WithPrefix()))
	at := before
	for _, kv := range all.Kvs {
		at = max(at, kv.ModRevision)
	}
	then := must[*clientv3.GetResponse](t)(c.Get(t.Context(), "", clientv3.WithPrefix(), clientv3.WithRev(at)))
	if fmt.Sprint(all.Kvs) != fmt.Sprint(then.Kvs) {
		t.Errorf("saved were %v, at revision %d there were %v", all.Kvs, at, then.Kvs)
	}
}

// TestRestoredBelowAServer: a backup that is restored while a server runs lacks what came after it. The
// server takes no half of it for the whole, and says what is missing.
func TestRestoredBelowAServer(t *testing.T) {
	db := testpostgres.New(t)
	s := start(t, pgetcd.Config{Database: db.DSN()})
	c := client(t, s)
	put(t, c, "saved", "1")
	dump := db.Dump(t)
	put(t, c, "lost", "1")
	db.Exec(t, "DROP SCHEMA infra CASCADE")
	db.Restore(t, dump)
	<-s.Failed()
	wantError(t, "it ended", s.UnusableReason(), pgetcd.ErrLost)
	testwait.Until(t, "the others are told", func() error {
		var missing bool
		if db.Get(t, "SELECT missing IS NOT NULL FROM infra.store", &missing); !missing {
			return errors.New("they aren't")
		}
		return nil
	})
}

// TestBigValues: those that etcd takes are taken, and are there after a start.
func TestBigValues(t *testing.T) {
	store, biggest := newStore(t), strings.Repeat("x", 3<<19-100)
	s := start(t, store)
	put(t, dial(t, s), "big", biggest)
	_, err := client(t, s).Put(t.Context(), "bigger", biggest+biggest[:200])
	wantError(t, "a bigger one", err, rpctypes.ErrRequestTooLarge)
	if got := value(t, dial(t, start(t, store)), "big"); got != biggest {
		t.Errorf("%d bytes came back of %d", len(got), len(biggest))
	}
}
