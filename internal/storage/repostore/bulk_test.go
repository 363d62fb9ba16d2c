package repostore

import (
	"context"
	"fmt"
	"testing"
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto"
)

// bulk is the number of records in the tests of bulk external edits. It is several times the number
// of concurrent ingests.
const bulk = 8 * parallel

// manyRecords creates many records (see the constant bulk) and their views. Afterwards, the PDS
// answers each request for a record's proof with a delay of 2 ms.
func manyRecords(t *testing.T) *replica {
	t.Helper()
	r := newWorld(t).replica("A")
	for i := range bulk {
		r.repo.editExternally(recordKey(fmt.Sprint("o", i)), widgetRecord("x"))
	}
	if all, err := r.list(r.ctx()); err != nil || len(all) != bulk {
		t.Fatal(len(all), err)
	}
	r.deliverAll()
	r.repo.hook = func(_ context.Context, call string, _ atproto.Key) memFault {
		if call == "prove" {
			time.Sleep(2 * time.Millisecond)
		}
		return memFault{}
	}
	r.repo.resetCounts()
	return r
}

// Many records are deleted externally. The deletion of one record must not restart the ingest of
// another record. If it did, hundreds of deletions would cause constant restarts, and every
// consistent read would fail.
func TestManyDeletedElsewhere(t *testing.T) {
	r := manyRecords(t)
	for i := range bulk {
		r.repo.editExternally(recordKey(fmt.Sprint("o", i)), nil)
	}
	if all, err := r.list(r.ctx()); err != nil || len(all) != 0 {
		t.Errorf("got %d objects and error %v, want none", len(all), err)
	}
	if n := r.repo.count("prove"); n != bulk {
		t.Errorf("got %d proofs, want %d", n, bulk)
	}
}

// Many records are changed and then reverted. Ingesting one record raises the watermark. The other
// records must benefit from that watermark, so that they do not need two proofs each.
func TestManyChangedBack(t *testing.T) {
	r := manyRecords(t)
	for _, text := range []string{"y", "x"} {
		for i := range bulk {
			r.repo.editExternally(recordKey(fmt.Sprint("o", i)), widgetRecord(text))
		}
	}
	r.deliverAll()
	if n := r.repo.count("prove"); n >= 2*bulk {
		t.Errorf("got %d proofs for %d records, want fewer than two per record", n, bulk)
	}
	if !r.m().progress.Reached(r.repo.head()) {
		t.Error("the views have not reached the head")
	}
}

// When many records are created externally, their views are built from one export, without a
// request per record.
func TestManyAppear(t *testing.T) {
	r := newReplicaWithObject(t)
	for i := range smallRepo + 100 {
		r.repo.editExternally(recordKey(fmt.Sprint("p", i)), widgetRecord("x"))
	}
	r.repo.resetCounts()
	if all, err := r.list(r.ctx()); err != nil || len(all) != smallRepo+101 {
		t.Errorf("got %d objects and error %v, want an object for every record", len(all), err)
	}
	if proofs, exports := r.repo.count("prove"), r.repo.count("export"); proofs != 0 || exports != 1 {
		t.Errorf("got %d proofs and %d exports, want 0 and 1", proofs, exports)
	}
}
