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

// manyRecords creates many records (see the constant bulk) and their views. It then makes the PDS
// take 2 ms to return the proof of a record.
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

// When many records are deleted externally, one deletion must not restart the ingest of another
// record. Otherwise, with hundreds of records, some ingest would always be restarted, and every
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

// Many records are changed and then reverted. The ingest of one record raises the watermark, and
// that must be enough for the other records too.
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
