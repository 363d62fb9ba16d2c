//go:build postgres

package pgetcd_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"

	"socialweb.computer/infra-apiserver/internal/storage/pgetcd"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// One migration is killed halfway while eight other migrations are waiting for it. The tables must
// be created exactly once, and no lock may remain.
func TestConcurrentMigrationsRunOnce(t *testing.T) {
	store := newStore(t)
	killed := must[*pgx.Conn](t)(pgx.Connect(t.Context(), store.Database))
	for _, sql := range []string{
		"BEGIN", fmt.Sprintf("SELECT pg_advisory_xact_lock(%d)", store.Lock()), "CREATE SCHEMA " + store.Schema, "CREATE TABLE " + store.Schema + ".store (half bool)",
	} {
		if _, err := killed.Exec(t.Context(), sql); err != nil {
			t.Fatalf("%s: %v", sql, err)
		}
	}
	var migrating sync.WaitGroup
	for range 8 {
		migrating.Go(func() {
			if err := pgetcd.Migrate(t.Context(), store); err != nil {
				t.Error(err)
			}
		})
	}
	const waiting = "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND NOT granted"
	testwait.Until(t, "all wait for the lock", func() error {
		var n int
		if database(t).Get(t, waiting, &n); n < 8 {
			return fmt.Errorf("%d wait", n)
		}
		return nil
	})
	database(t).Exec(t, fmt.Sprintf("SELECT pg_terminate_backend(%d)", killed.PgConn().PID()))
	migrating.Wait()
	var format, rows, locks int
	database(t).Get(t, "SELECT max(format), count(*), (SELECT count(*) FROM pg_locks WHERE locktype = 'advisory') FROM "+store.Schema+".store", &format, &rows, &locks)
	if format != pgetcd.Formats || rows != 1 || locks != 0 {
		t.Errorf("format %d, %d rows, %d locks; want the current format, 1 row and no locks", format, rows, locks)
	}
}

// In this test, a newer version of the program has migrated the store. This version must reject the
// store with ErrFormat, and must not change it. That includes a server that is already running.
func TestNewerSchemaIsRefused(t *testing.T) {
	store := newStore(t)
	s := start(t, store)
	c := client(t, s)
	put(t, c, "a", "1")
	database(t).Exec(t, "UPDATE "+store.Schema+".store SET format = format + 1")
	var before, after string
	const all = "SELECT md5(string_agg(l::text, '' ORDER BY revision, part)) FROM %s.log l"
	database(t).Get(t, fmt.Sprintf(all, store.Schema), &before)
	if _, err := c.Put(t.Context(), "a", "2"); err == nil || !strings.Contains(err.Error(), pgetcd.ErrFormat.Error()) {
		t.Errorf("Put = %v, want ErrFormat", err)
	}
	<-s.Failed()
	if _, err := c.Get(t.Context(), "a"); err == nil || !strings.Contains(err.Error(), pgetcd.ErrFormat.Error()) {
		t.Errorf("Get = %v, want ErrFormat", err)
	}
	_, err := pgetcd.Start(t.Context(), store)
	wantError(t, "Start", err, pgetcd.ErrFormat)
	wantError(t, "Migrate", pgetcd.Migrate(t.Context(), store), pgetcd.ErrFormat)
	wantError(t, "Check", pgetcd.Check(t.Context(), store), pgetcd.ErrFormat)
	if database(t).Get(t, fmt.Sprintf(all, store.Schema), &after); before != after {
		t.Error("the log was changed")
	}
}
