//go:build postgres

package pgetcd_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"socialweb.computer/infra-apiserver/internal/storage/pgetcd"
	"socialweb.computer/infra-apiserver/internal/testutil/testpostgres"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// In this test, a server's database connection stops responding while it holds a lock. The lock
// must not block another server for long.
func TestSilentConnection(t *testing.T) {
	t.Parallel()
	const parse, query, endOfRequest = 'P', 'Q', 'S'
	write := func(ctx context.Context, c *clientv3.Client) error {
		_, err := c.Put(ctx, "a", "2", clientv3.WithLease(1)) // a lease requires BEGIN and COMMIT
		return err
	}
	compact := func(ctx context.Context, c *clientv3.Client) error {
		_, err := c.Compact(ctx, 2)
		return err
	}
	renew := func(ctx context.Context, c *clientv3.Client) error {
		_, err := c.KeepAliveOnce(ctx, 1)
		return err
	}
	type scenario struct {
		text string
		kind byte
		do   func(context.Context, *clientv3.Client) error // If do is nil, the initial migration is interrupted.
	}
	concurrently(t, map[string]scenario{
		"write, between requests":      {"INSERT INTO log", parse, write},
		"write, within a request":      {"pg_advisory_xact_lock", endOfRequest, write},
		"compaction, between requests": {"DELETE FROM log", parse, compact},
		"compaction, within a request": {"DELETE FROM log", endOfRequest, compact},
		"renewal, within a request":    {"UPDATE lease", endOfRequest, renew},
		"migration, between requests":  {"CREATE TABLE", query, nil},
		"migration, within a request":  {"pg_advisory_xact_lock", endOfRequest, nil},
	}, func(t *testing.T, c scenario) {
		store, proxy := newStore(t), database(t).Proxy(t)
		proxied := store
		proxied.Database = proxy.DSN
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		request, stop := func() { _ = pgetcd.Migrate(ctx, proxied) }, func() {}
		if c.do != nil {
			s := start(t, proxied)
			first := client(t, s)
			put(t, first, "a", "1")
			database(t).Exec(t, "INSERT INTO "+store.Schema+".lease VALUES (1, 600, 'infinity')")
			request, stop = func() { _ = c.do(ctx, first) }, s.Close
		}
		silent := proxy.Silence(c.text, c.kind)
		var running sync.WaitGroup
		running.Go(request)
		<-silent
		cancel()
		running.Wait()
		stop()

		other := client(t, start(t, store))
		put(t, other, "b", "1")
		if c.do != nil {
			testwait.Until(t, "the request succeeds on another server", func() error { return c.do(t.Context(), other) })
		}
	})
}

// onLog returns SQL that installs a trigger on the log table. The trigger runs the statement for
// each row that is affected by the event (INSERT or DELETE).
func onLog(event, statement string) string {
	return "CREATE FUNCTION infra.fault() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN " + statement + "; RETURN NULL; END$$;" +
		"CREATE TRIGGER fault AFTER " + event + " ON infra.log FOR EACH ROW EXECUTE FUNCTION infra.fault()"
}

const removeFault = "DROP FUNCTION infra.fault CASCADE"

// When a write fails, the error states the cause. Writes succeed again once the cause is gone.
func TestNamedCauses(t *testing.T) {
	t.Parallel()
	const reconnect = "; COMMIT; SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE usename = 'server'"
	concurrently(t, map[string][2]string{
		"disk is full":         {onLog("INSERT", "RAISE disk_full"), removeFault},
		"SQLSTATE 58030":       {onLog("INSERT", "RAISE io_error"), removeFault},
		"read-only":            {"ALTER ROLE server SET default_transaction_read_only = on" + reconnect, "ALTER ROLE server RESET ALL"},
		"too many connections": {"ALTER ROLE server CONNECTION LIMIT 0" + reconnect, "ALTER ROLE server CONNECTION LIMIT -1"},
	}, func(t *testing.T, sql [2]string) {
		_, want, _ := strings.Cut(strings.ReplaceAll(t.Name(), "_", " "), "/")
		db := testpostgres.New(t)
		db.Exec(t, "CREATE ROLE server LOGIN; GRANT CREATE ON DATABASE postgres TO server")
		c := dial(t, start(t, pgetcd.Config{Database: db.DSN() + " user=server"}))
		put(t, c, "a", "1")
		testwait.Until(t, "a write fails", func() error { // A connection that was being opened can miss the change.
			db.Exec(t, sql[0])
			_, err := c.Put(t.Context(), "a", "2")
			if err == nil {
				return errors.New("it succeeded")
			}
			if !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
			return nil
		})
		db.Exec(t, sql[1])
		put(t, c, "a", "3")
	})
}

// In this test, PostgreSQL cancels a compaction partway. The error must state the cause, and the
// rows that were already deleted must stay deleted. The next compaction must finish the work.
func TestCompactionInBatches(t *testing.T) {
	db := testpostgres.New(t)
	store := pgetcd.Config{Database: db.DSN()}
	if err := pgetcd.Migrate(t.Context(), store); err != nil {
		t.Fatal(err)
	}
	// Fill the log with the history of a single key. The key is created at each even revision and
	// deleted at each odd revision.
	db.Exec(t, "INSERT INTO infra.log SELECT r, 0, 'a', 'v', r, 1 - r % 2, 0, (r - 1) * (r % 2), r FROM generate_series(2, 5000) r")
	c := client(t, start(t, store))
	db.Exec(t, onLog("DELETE", "IF OLD.revision = 3456 THEN PERFORM pg_cancel_backend(pg_backend_pid()), pg_sleep(60); END IF"))
	if _, err := c.Compact(t.Context(), 5000); err == nil || !strings.Contains(err.Error(), "canceled the statement") {
		t.Errorf("Compact = %v, want an error about the canceled statement", err)
	}
	var oldest int
	if db.Get(t, "SELECT min(revision) FROM infra.log", &oldest); oldest != 3456 {
		t.Errorf("the oldest revision is %d, want the one that could not be deleted", oldest)
	}
	db.Exec(t, removeFault)
	must[*clientv3.CompactResponse](t)(c.Compact(t.Context(), 5000))
	if db.Get(t, "SELECT min(revision) FROM infra.log", &oldest); oldest != 5000 {
		t.Errorf("the oldest revision is %d, want 5000", oldest)
	}
	if got := value(t, client(t, start(t, store)), "a"); got != "v" {
		t.Errorf("value = %q, want v", got)
	}
}
