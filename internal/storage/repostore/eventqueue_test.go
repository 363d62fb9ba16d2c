package repostore

import (
	"bytes"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	storagetesting "k8s.io/apiserver/pkg/storage/testing"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/events"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/backlog"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// The event queue stays bounded if a PDS keeps announcing commits that cannot be read. When the PDS
// recovers, a resync covers the dropped events.
func TestEventQueueIsBounded(t *testing.T) {
	t.Parallel()
	r := newReplicaWithObject(t)
	r.repo.setDown(atproto.ErrUnavailable)
	for i := range backlog.MaxQueuedCommits + 100 {
		r.repo.editExternally(recordKey("o"), widgetRecord("x", string(rune('a'+i%26))))
	}
	for r.src.waiting() > 0 {
		r.src.deliver(0, false)
	}
	p := r.m().progress
	n, _ := p.Behind()
	if _, g := p.Tasks(); n > backlog.MaxQueuedCommits || !g.Open() {
		t.Errorf("got %d queued commits and an open gap: %v, want a bounded queue and an open gap", n, g.Open())
	}
	r.repo.setDown(nil)
	r.deliverAll()
	if w, _ := r.storedView("o"); w == nil || w.Spec.Text != "x" || !r.m().progress.Reached(r.repo.head()) {
		t.Errorf("after the outage: view %+v at rev %s, want the latest text at rev %s", w, r.m().progress.KnownRev(), r.repo.head())
	}
}

// With encryption at rest, a write intent in etcd must not contain the object in plaintext. It must
// still be possible to finish the write from that intent.
func TestIntentsAreEncrypted(t *testing.T) {
	r := newReplicaWithObject(t)
	r.store.db.Transformer = storagetesting.NewPrefixTransformer([]byte(valuePrefix), false)
	r.repo.setDown(atproto.ErrUnknownOutcome)
	w := aWidget("s", "x")
	w.Spec.Secret = "classified"
	if _, err := r.create(r.ctx(), w); err == nil {
		t.Fatal("create succeeded during the outage, want an error")
	}
	resp, err := r.etcd.Get(t.Context(), r.store.db.Keys.Intent(r.ref("s")))
	if err != nil || len(resp.Kvs) != 1 {
		t.Fatalf("no intent: %v", err)
	}
	it, err := objectdb.DecodeIntent(resp.Kvs[0].Value, resp.Kvs[0].ModRevision)
	if err != nil || !bytes.HasPrefix(it.Object, []byte(valuePrefix)) {
		t.Errorf("the intent's object is not encrypted: %.80s, %v", it.Object, err)
	}
	r.repo.setDown(nil)
	sn, err := r.store.db.Read(r.ctx(), r.ref("s"))
	if err != nil {
		t.Fatal(err)
	}
	if err := r.store.applyIntent(r.ctx(), r.ref("s"), sn.View, it, r.repo.head(), objectdb.Guard{Intent: it}); err != nil {
		t.Fatal(err)
	}
	if w, _ := r.storedView("s"); w == nil || w.Spec.Secret != "classified" {
		t.Errorf("view after rolling forward = %+v, want the secret", w)
	}
	views, err := r.etcd.Get(t.Context(), r.prefix+"/", clientv3.WithPrefix())
	if err != nil {
		t.Fatal(err)
	}
	for _, kv := range views.Kvs {
		if i := bytes.Index(kv.Value, []byte("classified")); i >= 0 && !bytes.Contains(kv.Value[:i], []byte(valuePrefix)) {
			t.Errorf("%s contains the secret in plaintext", kv.Key)
		}
	}
}

// A source that does not verify events may deliver an event with an implausible rev. That event
// must trigger a resync, and must not cause stale reads.
func TestImplausibleEventRevs(t *testing.T) {
	for _, rev := range []string{"7zzzzzzzzzzzz", "zzz", ""} {
		r := newReplicaWithObject(t)
		r.m().receive(events.Event{Kind: events.Commit, DID: testDID, Rev: rev})
		r.repo.editExternally(recordKey("z"), widgetRecord("z"))
		if all, err := r.list(r.ctx()); err != nil || len(all) != 2 {
			t.Errorf("after an event at rev %q: %d objects, %v, want 2 objects", rev, len(all), err)
		}
	}
}
