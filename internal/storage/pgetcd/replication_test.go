//go:build postgres

package pgetcd_test

import (
	"context"
	"errors"
	"sync"
	"syscall"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"socialweb.computer/infra-apiserver/internal/storage/pgetcd"
	"socialweb.computer/infra-apiserver/internal/testutil/testpostgres"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// concurrently runs all subtests at once, regardless of the number of cores. It suits subtests that
// mostly wait for timeouts.
func concurrently[T any](t *testing.T, cases map[string]T, run func(*testing.T, T)) {
	var running sync.WaitGroup
	for name, c := range cases {
		running.Go(func() { t.Run(name, func(t *testing.T) { run(t, c) }) })
	}
	running.Wait()
}

func awaitSQL(t *testing.T, db *testpostgres.Server, condition string) {
	t.Helper()
	testwait.Until(t, condition, func() error {
		var holds bool
		if db.Get(t, "SELECT "+condition, &holds); !holds {
			return errors.New("it does not hold")
		}
		return nil
	})
}

const waitingForStandby = " FROM pg_stat_activity WHERE wait_event = 'SyncRep'"

// A write must not be acknowledged before it has reached the standby. Until then, no server may
// expose the write or depend on it. In each case, PostgreSQL waits for the standby, and the wait
// ends in a different way. The key represents a fencing token. If an acknowledged write were lost,
// the same token would be issued twice.
func TestUnreplicatedWrite(t *testing.T) {
	t.Parallel()
	type scenario struct {
		signal                  string // the function that interrupts the wait
		restart, standbyReturns bool
	}
	concurrently(t, map[string]scenario{
		"timeout":                   {},
		"canceled":                  {signal: "pg_cancel_backend"},
		"terminated":                {signal: "pg_terminate_backend"},
		"primary restarts":          {restart: true},
		"timeout, standby returns":  {standbyReturns: true},
		"canceled, standby returns": {signal: "pg_cancel_backend", standbyReturns: true},
	}, func(t *testing.T, c scenario) {
		primary := testpostgres.New(t, "client_min_messages=error", "synchronous_commit=local")
		primary.Exec(t, "CREATE ROLE server LOGIN; GRANT CREATE ON DATABASE postgres TO server")
		standby := primary.Standby(t, true)
		address := newAddress(t, primary)
		address.pointToAs(t, primary, "server")
		store := pgetcd.Config{Database: string(address)}
		replicas := []*clientv3.Client{client(t, start(t, store)), client(t, start(t, store))}
		revision := put(t, replicas[0], "token", "replicated")
		lease := clientv3.NoLease
		if c.standbyReturns { // these cases also cover the explicit transaction that a lease requires
			lease = must[*clientv3.LeaseGrantResponse](t)(replicas[0].Grant(t.Context(), 600)).ID
		}
		var watches []clientv3.WatchChan
		for _, r := range replicas {
			value(t, r, "token")
			watches = append(watches, r.Watch(t.Context(), "token", clientv3.WithRev(revision+1)))
		}
		awaitSQL(t, primary, "NOT EXISTS (SELECT"+waitingForStandby+")")
		standby.Stop(syscall.SIGQUIT)

		var requests sync.WaitGroup
		defer requests.Wait()
		requests.Go(func() {
			_, err := replicas[0].Put(t.Context(), "token", "unreplicated", clientv3.WithLease(lease))
			if err == nil || !c.restart { // a restart can outlast the request
				wantError(t, "the write", err, pgetcd.ErrUnreplicated)
			}
		})
		awaitSQL(t, primary, "EXISTS (SELECT"+waitingForStandby+" AND pid IN (SELECT pid FROM pg_locks WHERE locktype = 'advisory'))")
		if c.signal != "" {
			primary.Exec(t, "SELECT "+c.signal+"(pid)"+waitingForStandby)
		}
		if c.restart {
			primary.Stop(syscall.SIGQUIT)
			if err := primary.Start(); err != nil {
				t.Fatal(err)
			}
		}
		visible := c.restart || c.signal != ""
		if visible {
			awaitSQL(t, primary, "EXISTS (SELECT FROM infra.log WHERE value = 'unreplicated')")
			for _, r := range replicas {
				requests.Go(func() {
					_, err := r.Get(t.Context(), "token")
					wantError(t, "a read", err, pgetcd.ErrUnreplicated)
				})
			}
		}
		requests.Go(func() {
			r, err := replicas[1].Txn(t.Context()).If(clientv3.Compare(clientv3.Value("token"), "=", "other")).
				Then(clientv3.OpDelete("token")).Else(clientv3.OpGet("token")).Commit()
			if err == nil && r.Header.Revision != revision {
				t.Errorf("a failed comparison shows %v", r.Responses)
			}
		})
		requests.Go(func() {
			ctx, cancel := context.WithTimeout(t.Context(), testwait.Timeout)
			defer cancel()
			if _, err := replicas[1].Grant(ctx, 600); err == nil || ctx.Err() != nil {
				t.Errorf("a lease was not refused: %v", err)
			}
		})
		restarted, err := pgetcd.Start(t.Context(), store)
		if wantError(t, "a start", err, pgetcd.ErrUnreplicated); err == nil {
			restarted.Close()
		}
		requests.Wait()
		for _, r := range replicas {
			if !visible && value(t, r, "token") != "replicated" {
				t.Error("a read shows the write while PostgreSQL waits")
			}
		}

		if !c.standbyReturns {
			primary.Stop(syscall.SIGKILL)
		}
		if err := standby.Start(); err != nil {
			t.Fatal(err)
		}
		want := "unreplicated"
		if c.standbyReturns {
			awaitSQL(t, primary, "EXISTS (SELECT FROM pg_stat_replication WHERE sync_state = 'sync')")
		} else {
			standby.Promote(t)
			address.pointToAs(t, standby, "server")
			want = "next"
		}
		put(t, replicas[1], "token", "next")
		for i, r := range replicas {
			if got := value(t, r, "token"); got != "next" {
				t.Errorf("replica %d reads %q, want next", i, got)
			}
			if got := <-watches[i]; len(got.Events) == 0 || string(got.Events[0].Kv.Value) != want {
				t.Errorf("the watch of replica %d begins with %v, want %q", i, got.Events, want)
			}
		}
	})
}
