package repostore

import (
	"strconv"
	"testing"

	"k8s.io/apiserver/pkg/storage"
)

// In this test, one replica starts to delete an object, and another replica finishes the deletion.
// The first replica must confirm its resourceVersion precondition, and return the deleted object.
// That object's resourceVersion must be at least the etcd revision of the deletion.
func TestDeletionFinishedByAnother(t *testing.T) {
	a, b, obj := newReplicaPair(t)
	view := a.gates.stop("delete.before-view")
	deleted := start(func() (*widget, error) {
		out, pre := &widget{}, &storage.Preconditions{ResourceVersion: &obj.ResourceVersion}
		return out, a.api().Delete(a.ctx(), a.key("o"), out, pre, storage.ValidateAllObjectFunc, nil, storage.DeleteOptions{})
	})
	view.reached(t)
	b.deliverAll()
	resp, err := b.etcd.Get(t.Context(), b.store.db.Keys.Fence(b.ws, b.repo.DID()))
	if err != nil || len(resp.Kvs) != 1 {
		t.Fatalf("get = %v, %v, want the fence that the deletion bumped", resp, err)
	}
	for _, name := range []string{"p", "q", "r"} {
		if _, err := b.create(b.ctx(), aWidget(name, "later")); err != nil {
			t.Fatal(err)
		}
	}
	view.release()
	r := awaitResult(t, "the deletion", deleted)
	if r.err != nil {
		t.Fatal(r.err)
	}
	if rv, err := strconv.ParseInt(r.obj.ResourceVersion, 10, 64); err != nil || rv < resp.Kvs[0].ModRevision {
		t.Errorf("resourceVersion = %s, want at least %d", r.obj.ResourceVersion, resp.Kvs[0].ModRevision)
	}
}
