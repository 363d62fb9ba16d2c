package repostore

import (
	"fmt"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// A replica must not bind any object to an AtprotoRepo that is being deleted, even if the replica
// has not observed the deletion yet. A new AtprotoRepo with the same name is not affected.
func TestClosingRepoThatThisReplicaHasNotSeen(t *testing.T) {
	w := newWorld(t)
	leader, r := w.replica("A"), w.replica("B")
	uid := func(uid types.UID) func(*MountedRepo) { return func(m *MountedRepo) { m.UID = uid } }
	r.mount(AccessReadWrite, uid("old"))
	for _, name := range []string{"publishes", "follows"} {
		if _, err := r.create(r.ctx(), aWidget(name, "x")); err != nil {
			t.Fatal(err)
		}
		if _, err := r.update(r.ctx(), name, "", unbind); err != nil {
			t.Fatal(err)
		}
	}
	r.repo.editExternally(recordKey("publishes"), nil)
	// The putRecord call of this create request reaches the PDS only after the AtprotoRepo is
	// closed.
	r.failNextWrite(memFault{late: true})
	if _, err := r.create(r.ctx(), aWidget("late", "x")); !apierrors.IsTimeout(err) {
		t.Fatal(err)
	}
	r.endOutage()
	r.clock.jump(time.Hour)
	r.hub.sweep(r.ctx(), synchronously)
	for range 2 {
		if err := leader.hub.CloseRepo(t.Context(), w.ws, testRepo, "old"); err != nil {
			t.Fatal(err)
		}
	}
	r.repo.land()
	r.repo.editExternally(recordKey("theirs"), widgetRecord("x"))
	attempt := func() (errs map[string]error) {
		errs = map[string]error{}
		_, errs["create"] = r.create(r.ctx(), aWidget("new", "x"))
		_, errs["create by uri"] = r.create(r.ctx(), following("f", testRepo, recordURIOf("theirs")))
		for name, b := range map[string]widgetBinding{"publishes": {Repo: testRepo}, "follows": {Repo: testRepo, URI: recordURIOf("follows")}} {
			_, errs[name] = r.update(r.ctx(), name, "", func(w *widget) error { w.Spec.Record = b; return nil })
		}
		return errs
	}
	for what, err := range attempt() {
		if !apierrors.IsInvalid(err) || !strings.Contains(err.Error(), "being deleted") {
			t.Errorf("%s: %v, want 422 for an AtprotoRepo that is being deleted", what, err)
		}
	}
	commits := r.repo.commits()
	for i := range rebuildMin + 1 {
		r.repo.editExternally(recordKey(fmt.Sprint("many", i)), widgetRecord("x"))
	}
	again := w.replica("C") // This replica runs its first resync.
	again.mount(AccessReadWrite, uid("old"))
	for _, r := range []*replica{r, again} {
		if all, err := r.list(r.ctx()); err != nil || len(all) != 2 {
			t.Errorf("list = %v, %v, want only the 2 private objects", all, err)
		}
	}
	if n := r.repo.commits() - commits; n != rebuildMin+1 {
		t.Errorf("got %d commits, want only the external ones", n)
	}
	if left := append(r.keysBelow("intents"), r.keysBelow("uids")...); len(left) > 0 {
		t.Errorf("got the intents and identities %q, want none", left)
	}
	r.mount(AccessReadWrite, uid("successor"), func(m *MountedRepo) { m.Default = false })
	errs := attempt()
	if err := errs["create by uri"]; err != nil {
		t.Errorf("following a record through the new AtprotoRepo: %v, want success", err)
	}
	if err := errs["publishes"]; err != nil {
		t.Errorf("binding to the new AtprotoRepo: %v, want success", err)
	}
}

// The etcd key that marks an AtprotoRepo as closing has a lease. The lease is renewed only when it
// is close to expiry.
func TestClosingKeyHasALease(t *testing.T) {
	r := newWorld(t).replica("A")
	lease := func() clientv3.LeaseID {
		t.Helper()
		if err := r.hub.CloseRepo(t.Context(), r.ws, testRepo, "u"); err != nil {
			t.Fatal(err)
		}
		resp, err := r.etcd.Get(t.Context(), r.hub.db.Keys.Closing(r.ws, testRepo, "u"))
		if err != nil || len(resp.Kvs) != 1 {
			t.Fatalf("get = %v, %v, want the closing key", resp, err)
		}
		return clientv3.LeaseID(resp.Kvs[0].Lease)
	}
	first := lease()
	ttl, err := r.etcd.TimeToLive(t.Context(), first)
	if err != nil || ttl.GrantedTTL != int64(objectdb.ClosingTerm/time.Second) {
		t.Fatalf("lease = %v, %v, want a TTL of ClosingTerm", ttl, err)
	}
	if again := lease(); again != first {
		t.Error("a fresh lease was replaced")
	}
	short, err := r.etcd.Grant(t.Context(), int64(objectdb.ClosingTerm/time.Second/4))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := r.etcd.Put(t.Context(), r.hub.db.Keys.Closing(r.ws, testRepo, "u"), "u", clientv3.WithLease(short.ID)); err != nil {
		t.Fatal(err)
	}
	if again := lease(); again == short.ID {
		t.Error("a lease close to expiry was not replaced")
	}
}
