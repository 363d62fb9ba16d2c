package repostore

import (
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// The fence is an etcd key that every deletion writes. It must store the highest rev of all
// deletions, even if they finish out of order. Its mod revision must increase with every deletion.
func TestFenceNeverGoesBack(t *testing.T) {
	r := newReplicaWithObject(t)
	const low, high = "3k22222222222", "3kzzzzzzzzzzz"
	var before int64
	for _, c := range []struct{ rev, want string }{{low, low}, {high, high}, {low, high}} {
		if _, err := r.store.db.Txn(r.ctx(), "fence", nil, []clientv3.Op{r.store.db.BumpFence(r.ws, testDID, c.rev)}); err != nil {
			t.Fatal(err)
		}
		_, sn, err := r.store.db.ReadByRecord(r.ctx(), r.ws, objectdb.URIOf(testDID, recordKey("o")), nil)
		if err != nil || sn.Deleted != c.want || sn.Fence <= before {
			t.Errorf("after bumping to %s: fence %q at revision %d, want the highest rev at a revision after %d; error %v", c.rev, sn.Deleted, sn.Fence, before, err)
		}
		before = sn.Fence
	}
}

// In this test, an ingest reads a record and is about to create its object. Meanwhile, an object of
// the same repository is deleted. Normally the ingest must then fail, because it might recreate the
// deleted object. It may proceed only if it read the record at or after the deletion's rev.
func TestCreationComparesTheFence(t *testing.T) {
	const first, early, proved, late = "3k22222222222", "3k33333333333", "3k44444444444", "3k55555555555"
	detach := func(r *replica, uri objectdb.URI) clientv3.Op { return r.store.db.DetachOp(r.ws, uri) }
	bump := func(rev string) func(*replica, objectdb.URI) clientv3.Op {
		return func(r *replica, uri objectdb.URI) clientv3.Op { return r.store.db.BumpFence(r.ws, uri.DID, rev) }
	}
	for what, c := range map[string]struct {
		before  string // the fence's value when the ingest reads it, or "" if there is no fence
		between func(*replica, objectdb.URI) clientv3.Op
		makes   bool
	}{
		"nothing":                             {first, nil, true},
		"a deletion before":                   {first, bump(early), true},
		"a deletion in the same commit":       {first, bump(proved), true},
		"a later deletion":                    {first, bump(late), false},
		"the first deletion":                  {"", bump(early), false},
		"a deletion after a rollback":         {late, bump(early), false},
		"no deletion after a rollback":        {late, nil, true},
		"a deletion that detached the record": {first, detach, false},
	} {
		r := newWorld(t).replica("A")
		uri := objectdb.URIOf(testDID, recordKey("p"))
		if c.before != "" {
			if _, err := r.store.db.Txn(r.ctx(), "fence", nil, []clientv3.Op{bump(c.before)(r, uri)}); err != nil {
				t.Fatal(err)
			}
		}
		_, sn, err := r.store.db.ReadByRecord(r.ctx(), r.ws, uri, nil)
		if err != nil {
			t.Fatal(err)
		}
		if c.between != nil {
			if _, err := r.store.db.Txn(r.ctx(), "fence", nil, []clientv3.Op{c.between(r, uri)}); err != nil {
				t.Fatal(err)
			}
		}
		resp, err := r.store.db.Txn(r.ctx(), "make", r.store.db.Creation(r.ws, uri, sn, proved), nil)
		if err != nil || resp.Succeeded != c.makes {
			t.Errorf("%s: the transaction succeeded: %v, error %v, want %v", what, resp.Succeeded, err, c.makes)
		}
	}
}
