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

// hour of a lease, in seconds, which no test takes.
const hour = 3600

// TestLeasesByTheDatabasesClock: a lease ends when PostgreSQL says so, and only once the server
// has been connected for as long as it lasts: before, its holder may not have had a way to renew it.
func TestLeasesByTheDatabasesClock(t *testing.T) {
	store := newStore(t)
	s := start(t, store)
	c := client(t, s)
	lease := must[*clientv3.LeaseGrantResponse](t)(c.Grant(t.Context(), hour)).ID
	must[*clientv3.PutResponse](t)(c.Put(t.Context(), "a", "1", clientv3.WithLease(lease)))
	gone := c.Watch(t.Context(), "a")
	testwait.Until(t, "the listener", func() error {
		if !s.IsListening() {
			return errors.New("it has not connected")
		}
		return nil
	})

	database(t).Exec(t, "UPDATE "+store.Schema+".lease SET ends = clock_timestamp() - interval '1 second'")
	if ids := must[[]int64](t)(s.Expired(t.Context())); len(ids) != 0 {
		t.Errorf("right after a start %v have run out", ids)
	}
	s.ConnectedFor(2 * hour * time.Second)
	if r := <-gone; len(r.Events) != 1 || r.Events[0].Type != clientv3.EventTypeDelete {
		t.Errorf("the key of a lease that has ended: %+v", r)
	}
	_, err := c.Put(t.Context(), "a", "1", clientv3.WithLease(lease))
	wantError(t, "a put with it", err, rpctypes.ErrLeaseNotFound)
	_, err = c.KeepAliveOnce(t.Context(), lease)
	wantError(t, "its renewal", err, rpctypes.ErrLeaseNotFound)
	if r := must[*clientv3.LeaseTimeToLiveResponse](t)(c.TimeToLive(t.Context(), lease)); r.TTL != -1 {
		t.Errorf("it has %d s left", r.TTL)
	}
}

// TestLeases: the rest of etcd's calls about them.
func TestLeases(t *testing.T) {
	c := dial(t, start(t, newStore(t)))
	lease := must[*clientv3.LeaseGrantResponse](t)(c.Grant(t.Context(), hour)).ID
	must[*clientv3.PutResponse](t)(c.Put(t.Context(), "a", "1", clientv3.WithLease(lease)))
	if r := must[*clientv3.LeaseTimeToLiveResponse](t)(c.TimeToLive(t.Context(), lease, clientv3.WithAttachedKeys())); r.TTL < hour-60 || len(r.Keys) != 1 {
		t.Errorf("it is %+v", r)
	}
	if r := must[*clientv3.LeaseKeepAliveResponse](t)(c.KeepAliveOnce(t.Context(), lease)); r.TTL != hour {
		t.Errorf("renewed to %d s", r.TTL)
	}
	if r := must[*clientv3.LeaseLeasesResponse](t)(c.Leases(t.Context())); len(r.Leases) != 1 || r.Leases[0].ID != lease {
		t.Errorf("there are %+v", r.Leases)
	}
	must[*clientv3.LeaseRevokeResponse](t)(c.Revoke(t.Context(), lease))
	if got := value(t, c, "a"); got != "" {
		t.Errorf("its key outlived it: %q", got)
	}
	_, err := c.Revoke(t.Context(), lease)
	wantError(t, "revoked again", err, rpctypes.ErrLeaseNotFound)
}

// TestElection: etcd's own client elects one at a time.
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
		t.Errorf("elected: %s", r.Kvs[0].Value)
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
