//go:build postgres

package pgetcd_test

import (
	"errors"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// hour is a lease TTL in seconds. It is longer than any test.
const hour = 3600

// TestLeasesUseDatabaseClock checks that a lease expires according to PostgreSQL's clock. The lease
// must not expire until the server has been connected to PostgreSQL for a whole TTL. While the
// server was disconnected, the holder may have been unable to renew the lease.
func TestLeasesUseDatabaseClock(t *testing.T) {
	store := newStore(t)
	s := start(t, store)
	c := client(t, s)
	lease := must[*clientv3.LeaseGrantResponse](t)(c.Grant(t.Context(), hour)).ID
	must[*clientv3.PutResponse](t)(c.Put(t.Context(), "a", "1", clientv3.WithLease(lease)))
	gone := c.Watch(t.Context(), "a")
	testwait.Until(t, "the listener is connected", func() error {
		if !s.IsListening() {
			return errors.New("it has not connected")
		}
		return nil
	})

	database(t).Exec(t, "UPDATE "+store.Schema+".lease SET ends = clock_timestamp() - interval '1 second'")
	if ids := must[[]int64](t)(s.Expired(t.Context())); len(ids) != 0 {
		t.Errorf("expired leases right after startup = %v, want none", ids)
	}
	s.ConnectedFor(2 * hour * time.Second)
	if r := <-gone; len(r.Events) != 1 || r.Events[0].Type != clientv3.EventTypeDelete {
		t.Errorf("watch response = %+v, want the deletion of the expired lease's key", r)
	}
	_, err := c.Put(t.Context(), "a", "1", clientv3.WithLease(lease))
	wantError(t, "Put with the expired lease", err, rpctypes.ErrLeaseNotFound)
	_, err = c.KeepAliveOnce(t.Context(), lease)
	wantError(t, "renewing the expired lease", err, rpctypes.ErrLeaseNotFound)
	if r := must[*clientv3.LeaseTimeToLiveResponse](t)(c.TimeToLive(t.Context(), lease)); r.TTL != -1 {
		t.Errorf("TTL = %d, want -1", r.TTL)
	}
}

// TestLeases checks the TimeToLive, KeepAlive, Leases and Revoke methods.
func TestLeases(t *testing.T) {
	c := dial(t, start(t, newStore(t)))
	lease := must[*clientv3.LeaseGrantResponse](t)(c.Grant(t.Context(), hour)).ID
	must[*clientv3.PutResponse](t)(c.Put(t.Context(), "a", "1", clientv3.WithLease(lease)))
	if r := must[*clientv3.LeaseTimeToLiveResponse](t)(c.TimeToLive(t.Context(), lease, clientv3.WithAttachedKeys())); r.TTL < hour-60 || len(r.Keys) != 1 {
		t.Errorf("TimeToLive = %+v, want about an hour and one key", r)
	}
	if r := must[*clientv3.LeaseKeepAliveResponse](t)(c.KeepAliveOnce(t.Context(), lease)); r.TTL != hour {
		t.Errorf("renewed TTL = %d seconds, want an hour", r.TTL)
	}
	if r := must[*clientv3.LeaseLeasesResponse](t)(c.Leases(t.Context())); len(r.Leases) != 1 || r.Leases[0].ID != lease {
		t.Errorf("Leases = %+v, want only the granted lease", r.Leases)
	}
	must[*clientv3.LeaseRevokeResponse](t)(c.Revoke(t.Context(), lease))
	if got := value(t, c, "a"); got != "" {
		t.Errorf("value after Revoke = %q, want the key deleted", got)
	}
	_, err := c.Revoke(t.Context(), lease)
	wantError(t, "revoked again", err, rpctypes.ErrLeaseNotFound)
}

// TestElection checks that etcd's concurrency package elects one leader at a time.
func TestElection(t *testing.T) {
	store := newStore(t)
	var sessions [2]*concurrency.Session
	var elections [2]*concurrency.Election
	for i := range sessions {
		sessions[i] = must[*concurrency.Session](t)(concurrency.NewSession(client(t, start(t, store)), concurrency.WithTTL(hour)))
		elections[i] = concurrency.NewElection(sessions[i], "/office")
	}
	if err := elections[0].Campaign(t.Context(), "a"); err != nil {
		t.Fatal(err)
	}
	elected := make(chan error, 1)
	go func() { elected <- elections[1].Campaign(t.Context(), "b") }()
	if r := must[*clientv3.GetResponse](t)(elections[0].Leader(t.Context())); string(r.Kvs[0].Value) != "a" {
		t.Errorf("leader = %s, want a", r.Kvs[0].Value)
	}
	select {
	case err := <-elected:
		t.Errorf("both are elected: %v", err)
	default:
	}
	if err := errors.Join(sessions[0].Close(), <-elected, sessions[1].Close()); err != nil {
		t.Error(err)
	}
}
