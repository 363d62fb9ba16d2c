package repostore

import (
	"fmt"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// side mounts a second repository, which is not the default.
func (r *replica) side(a Access) *memRepo {
	repo := newMemRepo("did:plc:carolcarolcarolcarolcarol")
	r.hub.SetRepo(MountedRepo{Workspace: r.ws, Name: "side", Repo: repo, Access: a})
	return repo
}

// In this test, a create request finds that its record already exists. The record would never get
// an object with the requested name, so a retry cannot help. The request must fail with 422 after at
// most one putRecord call.
func TestCreateOverARecordThatIsNotServed(t *testing.T) {
	r := newReplicaWithObject(t)
	side := r.side(AccessReadWrite)
	side.editExternally(recordKey("theirs"), widgetRecord("theirs"))
	w := aWidget("theirs", "mine")
	w.Spec.Record.Repo = "side"
	if _, err := r.create(r.ctx(), w.copy()); !apierrors.IsInvalid(err) {
		t.Errorf("create over an unbound record: %v, want 422", err)
	}
	if n := side.count("put"); n != 1 {
		t.Errorf("got %d puts, want 1", n)
	}
	if _, err := r.create(r.ctx(), following("alias", "side", objectdb.URIOf(side.did, recordKey("theirs")).String())); err != nil {
		t.Fatal(err)
	}
	side.resetCounts()
	if _, err := r.create(r.ctx(), w.copy()); !apierrors.IsInvalid(err) {
		t.Errorf("create over a record that is served under another name: %v, want 422", err)
	}
	if n := side.count("put"); n != 0 {
		t.Errorf("got %d puts, want none", n)
	}
}

func TestBindOverARecordThatIsNotServed(t *testing.T) {
	r := newReplicaWithObject(t)
	r.hub.RemoveRepo(r.ws, testRepo)
	if _, err := r.create(r.ctx(), aWidget("p", "private")); err != nil {
		t.Fatal(err)
	}
	r.mount(AccessReadWrite)
	r.repo.editExternally(recordKey("p"), widgetRecord("theirs"))
	r.repo.resetCounts()
	_, err := r.update(r.ctx(), "p", "", func(w *widget) error { w.Spec.Record.Repo = testRepo; return nil })
	if !apierrors.IsInvalid(err) || r.repo.count("put") != 1 {
		t.Errorf("got %v after %d puts, want 422 after 1 put", err, r.repo.count("put"))
	}
}

// If a record's name already belongs to another object, the record gets no object until the name is
// free. While the record waits, it must cause no PDS requests.
func TestWaitingRecordsCostNoRequests(t *testing.T) {
	r := newReplicaWithObject(t)
	r.hub.RemoveRepo(r.ws, testRepo)
	if _, err := r.create(r.ctx(), aWidget("p", "private")); err != nil {
		t.Fatal(err)
	}
	r.mount(AccessReadWrite)
	r.repo.editExternally(recordKey("p"), widgetRecord("theirs"))
	r.deliverAll()
	if st := r.m().state(); len(st.Conflicts) != 1 {
		t.Fatalf("conflicts = %v, want 1", st.Conflicts)
	}
	r.repo.resetCounts()
	for range 3 {
		if err := r.m().catchUp(r.ctx()); err != nil {
			t.Fatal(err)
		}
	}
	if n := r.repo.count("prove"); n != 0 {
		t.Errorf("got %d requests for a waiting record, want 0", n)
	}
	if err := r.delete(r.ctx(), "p"); err != nil {
		t.Fatal(err)
	}
	if err := r.m().catchUp(r.ctx()); err != nil {
		t.Fatal(err)
	}
	if w, _ := r.storedView("p"); w == nil || w.Spec.Text != "theirs" || len(r.m().state().Conflicts) != 0 {
		t.Errorf("after the name became free: %+v, conflicts %v, want the record's object and no conflicts", w, r.m().state().Conflicts)
	}
}

// A non-default repository may have very many records that are not bound to objects. A resync must
// send no PDS requests for those records.
func TestResyncSkipsUnboundRecords(t *testing.T) {
	r := newReplicaWithObject(t)
	side := r.side(AccessRead)
	for i := range 50 {
		side.editExternally(recordKey(fmt.Sprint("r", i)), widgetRecord("x"))
	}
	if _, err := r.create(r.ctx(), following("mine", "side", objectdb.URIOf(side.did, recordKey("r7")).String())); err != nil {
		t.Fatal(err)
	}
	side.editExternally(recordKey("r7"), widgetRecord("edited"))
	side.resetCounts()
	all, err := r.list(r.ctx())
	if err != nil || all["mine"] == nil || all["mine"].Spec.Text != "edited" {
		t.Errorf("list: %v, %v, want the edited text", all, err)
	}
	if n := side.count("prove"); n != 1 {
		t.Errorf("got %d proofs, want 1 for the bound record", n)
	}
}

// In this test, two AtprotoRepos connect to the same account, and the second has less access. The
// first AtprotoRepo must keep its full access.
func TestTwoMountsOfOneAccount(t *testing.T) {
	r := newReplicaWithObject(t)
	for _, a := range []Access{AccessRead, AccessNone} {
		r.hub.SetRepo(MountedRepo{Workspace: r.ws, Name: "a-twin", Repo: r.repo, Access: a})
		if _, err := r.update(r.ctx(), "o", "", public("by "+string(a), "l")); err != nil {
			t.Errorf("update with a second AtprotoRepo that has access %s: %v, want success", a, err)
		}
		r.repo.editExternally(recordKey("o"), widgetRecord("elsewhere "+string(a)))
		if w, err := r.get(r.ctx(), "o"); err != nil || w.Spec.Text != "elsewhere "+string(a) {
			t.Errorf("get with a second AtprotoRepo that has access %s: %+v, %v, want the external edit", a, w, err)
		}
	}
}
