package repostore

import (
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// A rebuild depends on several etcd keys for each record. Each test case writes one of those keys
// while the rebuild is running. The rebuild must then skip the record, and leave it to be ingested
// individually.
func TestRebuildComparesEachName(t *testing.T) {
	for what, key := range map[string]func(r *replica) string{
		"a view":       func(r *replica) string { return r.store.db.Keys.View(r.ref("p")) },
		"an identity":  func(r *replica) string { return r.store.db.Keys.UID(widgetResource.Resource, r.ws, testDID, "p") },
		"an intent":    func(r *replica) string { return r.store.db.Keys.Intent(r.ref("p")) },
		"a detachment": func(r *replica) string { return r.store.db.Keys.Detached(widgetResource.Resource, r.ws, testDID, "p") },
		"a deletion":   func(r *replica) string { return r.store.db.Keys.Fence(r.ws, testDID) },
		"nothing":      nil,
	} {
		t.Run(what, func(t *testing.T) {
			r := newReplicaWithObject(t)
			r.repo.editExternally(recordKey("p"), widgetRecord("p"))
			held, commit, err := r.repo.Export(t.Context(), []string{widgetCollection})
			if err != nil {
				t.Fatal(err)
			}
			rb := &rebuilder{Store: r.store, m: r.m(), held: held, export: objectdb.Export{Rev: commit.Rev}}
			if err := r.hub.db.RaiseWatermark(t.Context(), r.ws, testDID, commit.Rev); err != nil {
				t.Fatal(err)
			}
			left := 0
			if key != nil {
				left = 1
				if _, err := r.etcd.Put(t.Context(), key(r), "3kzzzzzzzzzzz"); err != nil {
					t.Fatal(err)
				}
			}
			if err := rb.one(t.Context(), recordKey("p")); err != nil || len(rb.left) != left {
				t.Errorf("got the records %v left to ingest and error %v, want the record only if a key was written", rb.left, err)
			}
			resp, err := r.etcd.Get(t.Context(), r.store.db.Keys.View(r.ref("p")), clientv3.WithCountOnly())
			if want := int64(1 - left); err != nil || what != "a view" && resp.Count != want {
				t.Errorf("%d views, want %d, %v", resp.Count, want, err)
			}
		})
	}
}
