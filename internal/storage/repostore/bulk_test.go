package repostore

import (
	"context"
	"fmt"
	"testing"
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto"
)

// bulk is the number of records that the tests in this file edit at once. It is several times the
// number of records that are ingested concurrently.
const bulk = 8 * parallel

// manyRecords returns a replica with many records (see the constant bulk) and their stored objects.
// It also makes the PDS delay each request for a record's proof by 2 ms.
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

// In this test, another client deletes many records. Processing one deletion must not restart the
// ingest of another record. Otherwise, hundreds of deletions would cause constant restarts, and
// every consistent read would fail.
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

// In this test, another client changes many records and then reverts them. Processing one record
// raises the repository's watermark (the rev below which records are ignored). The server must
// reuse that watermark for the other records, instead of fetching two proofs for each.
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

// In this test, another client creates many records. The server must build the objects from one
// export of the repository, instead of requesting each record.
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
