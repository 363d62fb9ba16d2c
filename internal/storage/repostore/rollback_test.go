package repostore

import (
	"maps"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// backup takes a snapshot of the repository, and returns a function that restores it.
func (r *memRepo) backup() (restore func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	rev, records := r.rev, maps.Clone(r.records)
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.rev, r.records = rev, records
	}
}

// In this test, a PDS is restored from a backup, so the repository is older than the stored objects
// (views). Consistent reads must fail (invariant I7 in doc.go). The next commit has a higher rev
// than the lost commits. After that commit, the objects must match the restored records.
func TestRolledBackRepository(t *testing.T) {
	r := newReplicaWithObject(t)
	restore := r.repo.backup()
	r.repo.editExternally(recordKey("o"), widgetRecord("lost"))
	if _, err := r.create(r.ctx(), aWidget("n", "lost")); err != nil {
		t.Fatal(err)
	}
	r.deliverAll()
	restore()
	for _, name := range []string{"o", "n"} {
		if w, err := r.get(r.ctx(), name); !apierrors.IsServiceUnavailable(err) {
			t.Errorf("GET of %s: %+v, %v, want 503", name, w, err)
		}
	}
	if all, err := r.list(r.ctx()); !apierrors.IsServiceUnavailable(err) {
		t.Errorf("LIST: %v, %v, want 503", all, err)
	}
	r.repo.resetCounts()
	if _, err := r.update(r.ctx(), "o", "", public("x", "l")); !apierrors.IsServiceUnavailable(err) || r.repo.count("put") != 1 {
		t.Errorf("update: %v after %d puts, want 503 after 1 put", err, r.repo.count("put"))
	}
	if st := r.m().state(); st.Reachable {
		t.Error("Reachable = true after the rollback, want false")
	}
	r.repo.rev += 1_000_000 // Revs are timestamps, so the next rev is higher than the lost ones.
	r.repo.editExternally(recordKey("z"), widgetRecord("z"))
	r.deliverAll()
	all, err := r.list(r.ctx())
	if err != nil || len(all) != 2 || all["o"] == nil || all["o"].Spec.Text != "base" || all["z"] == nil {
		t.Errorf("after the next commit: %v, %v, want the restored object and the new one", all, err)
	}
}
