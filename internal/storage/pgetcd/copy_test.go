//go:build postgres

package pgetcd_test

import (
	"fmt"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"socialweb.computer/infra-apiserver/internal/storage/pgetcd"
	"socialweb.computer/infra-apiserver/internal/testutil/testetcd"
)

// TestCopy checks that Copy preserves values, versions and revisions when it copies etcd to
// PostgreSQL. Later writes must get higher revisions than etcd's last revision. If Copy fails, the
// destination must stay empty.
func TestCopy(t *testing.T) {
	etcd, store := connect(t, testetcd.Embedded(t)), newStore(t)
	const keys = 1200 // more than a page
	for i := range keys / 100 {
		var ops []clientv3.Op // These keys share one revision.
		for j := range 100 {
			ops = append(ops, clientv3.OpPut(fmt.Sprintf("/copy/%d/%d", i, j), fmt.Sprint(i, j)))
		}
		must[*clientv3.TxnResponse](t)(etcd.Txn(t.Context()).Then(ops...).Commit())
	}
	put(t, etcd, "/copy/0/0", "")
	put(t, etcd, "/copyright", "another's")

	lease := must[*clientv3.LeaseGrantResponse](t)(etcd.Grant(t.Context(), hour)).ID
	must[*clientv3.PutResponse](t)(etcd.Put(t.Context(), "/copy/9/of-a-server", "", clientv3.WithLease(lease)))
	_, err := pgetcd.Copy(t.Context(), etcd, "/copy/", store)
	wantError(t, "Copy with a leased key", err, pgetcd.ErrInUse)
	must[*clientv3.LeaseRevokeResponse](t)(etcd.Revoke(t.Context(), lease))
	_, err = pgetcd.Copy(t.Context(), etcd, "/registry/", store)
	wantError(t, "Copy with a wrong prefix", err, pgetcd.ErrNothing)

	if n, err := pgetcd.Copy(t.Context(), etcd, "/copy/", store); err != nil || n != keys {
		t.Fatalf("Copy = %d, %v; want %d keys", n, err, keys)
	}
	_, err = pgetcd.Copy(t.Context(), etcd, "/copy/", store)
	wantError(t, "second Copy", err, pgetcd.ErrNotEmpty)
	seen := put(t, etcd, "/elsewhere", "")
	c := client(t, start(t, store))
	was := must[*clientv3.GetResponse](t)(etcd.Get(t.Context(), "/copy/", clientv3.WithPrefix()))
	is := must[*clientv3.GetResponse](t)(c.Get(t.Context(), "", clientv3.WithPrefix()))
	if a, b := textOf(t, (*pb.RangeResponse)(was)), textOf(t, (*pb.RangeResponse)(is)); a != b {
		t.Errorf("the copy (%d keys) differs from etcd (%d keys)", len(is.Kvs), len(was.Kvs))
	}
	if revision := put(t, c, "/copy/next", ""); revision <= seen {
		t.Errorf("revision = %d, want more than etcd's %d", revision, seen)
	}
}
