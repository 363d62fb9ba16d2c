package repostore

import (
	"context"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// A GET starts to fetch the record before it has read the stored object (view). To do so, it uses
// the record URI from the previous read. In this test, the object no longer has a record, and the
// PDS does not respond. The GET must cancel the fetch instead of waiting for it.
func TestGetCancelsAnUnneededFetch(t *testing.T) {
	r := newReplicaWithFinalizer(t)
	if _, err := r.get(r.ctx(), "o"); err != nil { // This caches the record's URI.
		t.Fatal(err)
	}
	r.repo.editExternally(recordKey("o"), nil)
	r.deliverAll() // The record is deleted, and a finalizer keeps the object.
	r.store.records.Add(r.ref("o").Key, objectdb.URIOf(testDID, recordKey("o")))
	asked := false
	r.repo.hook = func(ctx context.Context, call string, _ atproto.Key) memFault {
		if call == "get" {
			asked = true
			<-ctx.Done()
		}
		return memFault{}
	}
	obj, err := r.get(r.ctx(), "o")
	if err != nil || obj.DeletionTimestamp == nil {
		t.Errorf("get = %+v, %v, want a terminating object", obj, err)
	}
	if !asked {
		t.Error("the GET did not fetch the record in parallel")
	}
	if st := r.m().state(); !st.Reachable {
		t.Errorf("the canceled fetch was recorded as an outage: %v", st.Err)
	}
}

// Every GET reads the stored object (view) from etcd and compares it with the record. A GET
// therefore returns the changes that another replica has made. It never returns an object that is
// older than the record (invariant I7 in doc.go).
func TestGetOfAViewThatOthersChange(t *testing.T) {
	w := newWorld(t)
	a, b := w.replica("A"), w.replica("B")
	if _, err := a.create(a.ctx(), aWidget("o", "base")); err != nil {
		t.Fatal(err)
	}
	for i, read := range []*replica{b, a, b, a} {
		other := a
		if read == a {
			other = b
		}
		label := string(rune('a' + i))
		if _, err := other.label(other.ctx(), "o", label); err != nil {
			t.Fatal(err)
		}
		if obj, err := read.get(read.ctx(), "o"); err != nil || !hasLabels(obj, label) {
			t.Errorf("%s read the labels %v, %v, want the other replica's label", read.name, obj.Labels, err)
		}
		text := "edit " + label
		w.repo.editExternally(recordKey("o"), widgetRecord(text))
		if obj, err := read.get(read.ctx(), "o"); err != nil || obj.Spec.Text != text {
			t.Errorf("%s read %q, %v; want %q", read.name, obj.Spec.Text, err, text)
		}
	}
}

// The caller owns the object that a GET returns, so changing it must not affect later reads.
func TestGetReturnsAnUnsharedObject(t *testing.T) {
	r := newReplicaWithObject(t)
	one, err := r.get(r.ctx(), "o")
	if err != nil {
		t.Fatal(err)
	}
	one.Spec.Text, one.Labels = "mine", map[string]string{"mine": ""}
	two, err := r.get(r.ctx(), "o")
	if err != nil || two.Spec.Text != "base" || len(two.Labels) > 0 || two.ResourceVersion != one.ResourceVersion {
		t.Errorf("second get = %+v, %v, want the unchanged object", two, err)
	}
}

// In this test, etcd loses a stored object (view) during a PDS outage. A GET must return 503
// instead of NotFound, because the record may still exist.
func TestGetOfAViewThatIsLost(t *testing.T) {
	r := newReplicaWithObject(t)
	if _, err := r.get(r.ctx(), "o"); err != nil {
		t.Fatal(err)
	}
	if _, err := r.etcd.Delete(t.Context(), r.prefix+"/views/", clientv3.WithPrefix()); err != nil {
		t.Fatal(err)
	}
	r.repo.setDown(atproto.ErrUnavailable)
	if obj, err := r.get(r.ctx(), "o"); !apierrors.IsServiceUnavailable(err) {
		t.Errorf("get = %+v, %v, want 503", obj, err)
	}
}
