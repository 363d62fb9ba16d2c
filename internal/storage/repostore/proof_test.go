package repostore

import (
	"testing"

	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// In this test, a replica tries to ingest an external edit. During each attempt, another request
// changes the object's private part, which forces a retry. The edit must still be applied. The
// replica must fetch the record and its proof from the PDS only once.
func TestIngestOfAnObjectThatIsWrittenAllTheTime(t *testing.T) {
	a, b, _ := newReplicaPair(t)
	a.repo.editExternally(recordKey("o"), widgetRecord("edited"))
	a.repo.resetCounts()
	write := b.gates.stop("ingest.before-write")
	read := start(func() (*widget, error) { return b.get(b.ctx(), "o") })
	for i, label := range []string{"one", "two", "three"} {
		// The first attempt calls the PDS. Later attempts only reread etcd.
		write.reached(t)
		if _, err := a.label(TrustView(a.ctx()), "o", label); err != nil {
			t.Fatal(err)
		}
		done := write
		if i < 2 {
			write = b.gates.stop("ingest.before-write")
		}
		done.release()
	}
	r := awaitResult(t, "the read", read)
	if r.err != nil || r.obj.Spec.Text != "edited" || !hasLabels(r.obj, "one", "two", "three") {
		t.Errorf("get = %+v, %v, want the edited text and all three labels", r.obj, r.err)
	}
	if n := a.repo.count("prove"); n != 1 {
		t.Errorf("got %d proofs, want 1", n)
	}
}

// In this test, an ingest fetches a record and its proof, and then the record changes again. The
// ingest must fetch a new proof instead of reusing the outdated one.
func TestOutdatedProofIsNotReused(t *testing.T) {
	for what, between := range map[string]func(a *replica) error{
		"a resync": func(a *replica) error {
			a.repo.editExternally(recordKey("o"), widgetRecord("new"))
			return a.hub.db.RaiseWatermark(a.ctx(), a.ws, testDID, a.repo.head())
		},
		"a public write": func(a *replica) error {
			_, err := a.update(a.ctx(), "o", "", public("new", "l"))
			return err
		},
		"a deletion": func(a *replica) error { return a.delete(a.ctx(), "o") },
	} {
		t.Run(what, func(t *testing.T) {
			a, b, _ := newReplicaPair(t)
			a.repo.editExternally(recordKey("o"), widgetRecord("edited"))
			write := b.gates.stop("ingest.before-write")
			late := start(func() (*widget, error) {
				return nil, b.store.ingest(b.ctx(), b.m(), recordKey("o"), ingestOptions{wait: true})
			})
			write.reached(t)
			if err := between(a); err != nil {
				t.Fatal(err)
			}
			a.repo.resetCounts()
			write.release()
			if r := awaitResult(t, "the ingest", late); r.err != nil {
				t.Fatal(r.err)
			}
			if a.repo.count("prove") == 0 {
				t.Error("the ingest reused its outdated proof")
			}
			if obj, _ := b.storedView("o"); what != "a deletion" && obj.Spec.Text != "new" || what == "a deletion" && obj != nil {
				t.Errorf("view = %+v, want the result of the later change", obj)
			}
		})
	}
}

// Each case tests one condition of proof.holds, by changing only one part of the snapshot.
func TestProofHolds(t *testing.T) {
	seen := func(change func(*objectdb.Snapshot)) objectdb.Snapshot {
		sn := objectdb.Snapshot{View: objectdb.View{Obj: &widget{}, Revision: 5, Stamp: objectdb.Stamp{URI: "u", CID: "c", Rev: "2"}}, WatermarkRevision: 3, Head: 7}
		if change != nil {
			change(&sn)
		}
		return sn
	}
	p := &proof{before: seen(nil), rev: "3"}
	for what, c := range map[string]struct {
		change func(*objectdb.Snapshot)
		holds  bool
	}{
		"a private write":     {func(sn *objectdb.Snapshot) { sn.Revision, sn.Head = 9, 9 }, true},
		"another record":      {func(sn *objectdb.Snapshot) { sn.Stamp.URI = "v" }, false},
		"other content":       {func(sn *objectdb.Snapshot) { sn.Stamp.CID = "d" }, false},
		"a later rev":         {func(sn *objectdb.Snapshot) { sn.Stamp.Rev = "3" }, false},
		"an intent":           {func(sn *objectdb.Snapshot) { sn.Intent = &objectdb.Intent{} }, false},
		"a higher watermark":  {func(sn *objectdb.Snapshot) { sn.WatermarkRevision = 8 }, false},
		"a view that is gone": {func(sn *objectdb.Snapshot) { sn.View = objectdb.View{} }, false},
	} {
		if got := p.holds(seen(c.change)); got != c.holds {
			t.Errorf("after %s: holds = %v, want %v", what, got, c.holds)
		}
	}
	if (*proof)(nil).holds(seen(nil)) {
		t.Error("holds = true for a nil proof, want false")
	}
	for what, p := range map[string]*proof{
		"an intent was open":                   {before: seen(func(sn *objectdb.Snapshot) { sn.Intent = &objectdb.Intent{} }), rev: "3"},
		"there was no view":                    {before: seen(func(sn *objectdb.Snapshot) { sn.Revision, sn.Obj = 0, nil }), rev: "3"},
		"the proof is not newer than the view": {before: seen(nil), rev: "2"},
	} {
		if p.holds(seen(nil)) {
			t.Errorf("%s: holds = true, want false", what)
		}
	}
}
