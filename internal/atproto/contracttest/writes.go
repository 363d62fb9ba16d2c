package contracttest

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/recordcid"
)

// absent makes a write succeed only if the record does not exist.
var absent = atproto.Swap{}

var writeCases = []testCase{
	{"PutNullCreates", func(t *testing.T, e *env) {
		c, k := e.login(t, alice), key(t)
		before := latest(t, c)
		put := mustPut(t, c, k, "A", absent)
		if put.CID != cidOf(t, "A") {
			t.Errorf("the PDS returned CID %s, want %s", put.CID, cidOf(t, "A"))
		}
		if put.Commit == nil {
			t.Fatal("no commit in the response to a write")
		}
		if after := latest(t, c); after != *put.Commit || after.Rev <= before.Rev {
			t.Errorf("latest commit = %v, want the put's commit %v, which must be later than %v", after, *put.Commit, before)
		}
	}},
	{"PutNullOnExistingIsInvalidSwap", func(t *testing.T, e *env) {
		c, k := e.login(t, alice), key(t)
		mustPut(t, c, k, "A", absent)
		before := latest(t, c)
		_, err := c.PutRecord(t.Context(), k, value("B"), absent)
		wantErr(t, err, atproto.ErrInvalidSwap)
		wantRecord(t, c, k, "A")
		wantLatest(t, c, before)
	}},
	{"PutRightSwapReplaces", func(t *testing.T, e *env) {
		c, k := e.login(t, alice), key(t)
		a := mustPut(t, c, k, "A", absent)
		b := mustPut(t, c, k, "B", atproto.Swap{CID: a.CID})
		if b.Commit == nil || b.Commit.Rev <= a.Commit.Rev {
			t.Errorf("commit %v was followed by %v, want a later rev", a.Commit, b.Commit)
		}
		wantRecord(t, c, k, "B")
	}},
	{"PutStaleSwapIsInvalidSwap", func(t *testing.T, e *env) {
		c, k := e.login(t, alice), key(t)
		a := mustPut(t, c, k, "A", absent)
		b := mustPut(t, c, k, "B", atproto.Swap{CID: a.CID})
		_, err := c.PutRecord(t.Context(), k, value("C"), atproto.Swap{CID: a.CID})
		wantErr(t, err, atproto.ErrInvalidSwap)
		if !strings.Contains(err.Error(), b.CID) {
			t.Errorf("the error lacks the record's current CID: %v", err)
		}
		wantRecord(t, c, k, "B")
	}},
	{"PutSwapOnAbsentIsInvalidSwap", func(t *testing.T, e *env) {
		c, k := e.login(t, alice), key(t)
		_, err := c.PutRecord(t.Context(), k, value("A"), atproto.Swap{CID: cidOf(t, "B")})
		wantErr(t, err, atproto.ErrInvalidSwap)
		_, err = c.GetRecord(t.Context(), k)
		wantErr(t, err, atproto.ErrRecordNotFound)
	}},
	{"PutAnyReplaces", func(t *testing.T, e *env) {
		c, k := e.login(t, alice), key(t)
		mustPut(t, c, k, "A", atproto.Swap{Any: true})
		mustPut(t, c, k, "B", atproto.Swap{Any: true})
		wantRecord(t, c, k, "B")
	}},
	// If a putRecord call would not change the record, the PDS writes nothing and does not check
	// the swap condition. Its response contains no commit.
	{"NoOpPutHasNoCommitAndNoSwapCheck", func(t *testing.T, e *env) {
		c, k := e.login(t, alice), key(t)
		mustPut(t, c, k, "A", absent)
		before := latest(t, c)
		for _, swap := range []atproto.Swap{absent, {CID: cidOf(t, "other")}, {CID: cidOf(t, "A")}, {Any: true}} {
			put := mustPut(t, c, k, "A", swap)
			// If the PDS omits commits from its responses, the client reads the record's proof and
			// returns that commit instead.
			if wantCommit := c.OmitsCommit() && swap != absent; put.Commit != nil != wantCommit || put.CID != cidOf(t, "A") {
				t.Errorf("no-op put with swap %+v = %+v, want the same CID and no new commit", swap, put)
			}
		}
		wantLatest(t, c, before)
	}},
	// The record changes from A to B and back to A. A swap against the first CID must still
	// succeed, because a swap compares only the content.
	{"ABASwapSucceeds", func(t *testing.T, e *env) {
		c, k := e.login(t, alice), key(t)
		a := mustPut(t, c, k, "A", absent)
		b := mustPut(t, c, k, "B", atproto.Swap{CID: a.CID})
		again := mustPut(t, c, k, "A", atproto.Swap{CID: b.CID})
		if again.CID != a.CID || again.Commit == nil || again.Commit.Rev <= b.Commit.Rev {
			t.Errorf("second put of A = %+v, want the original CID and a commit after %+v", again, b)
		}
		mustPut(t, c, k, "C", atproto.Swap{CID: a.CID})
		wantRecord(t, c, k, "C")
	}},
	{"DeleteRightSwap", func(t *testing.T, e *env) {
		c, k := e.login(t, alice), key(t)
		a := mustPut(t, c, k, "A", absent)
		commit := mustDelete(t, c, k, a.CID)
		if commit.Rev <= a.Commit.Rev {
			t.Fatalf("DeleteRecord = %v, want a new commit", commit)
		}
		_, err := c.GetRecord(t.Context(), k)
		wantErr(t, err, atproto.ErrRecordNotFound)
		wantLatest(t, c, commit)
	}},
	{"DeleteStaleSwapIsInvalidSwap", func(t *testing.T, e *env) {
		c, k := e.login(t, alice), key(t)
		a := mustPut(t, c, k, "A", absent)
		mustPut(t, c, k, "B", atproto.Swap{CID: a.CID})
		_, err := c.DeleteRecord(t.Context(), k, atproto.Swap{CID: a.CID})
		wantErr(t, err, atproto.ErrInvalidSwap)
		wantRecord(t, c, k, "B")
	}},
	{"DeleteAbsentHasNoCommit", func(t *testing.T, e *env) {
		c, k := e.login(t, alice), key(t)
		before := latest(t, c)
		for _, swap := range []atproto.Swap{{Any: true}, {CID: cidOf(t, "A")}} {
			commit, err := c.DeleteRecord(t.Context(), k, swap)
			if err != nil || commit != nil {
				t.Errorf("delete of an absent record with %+v = %v, %v; want no commit", swap, commit, err)
			}
		}
		wantLatest(t, c, before)
	}},
	{"RacingSwapsHaveOneWinner", func(t *testing.T, e *env) {
		c, k := e.login(t, alice), key(t)
		a := mustPut(t, c, k, "A", absent)
		const writers = 8
		errs := make(chan error, writers)
		for i := range writers {
			go func() {
				_, err := c.PutRecord(t.Context(), k, value(strings.Repeat("B", i+1)), atproto.Swap{CID: a.CID})
				errs <- err
			}()
		}
		won := 0
		for range writers {
			switch err := <-errs; {
			case err == nil:
				won++
			case !errors.Is(err, atproto.ErrInvalidSwap):
				t.Errorf("loser's error: %v", err)
			}
		}
		if won != 1 {
			t.Errorf("%d of %d writers with the same swap succeeded, want 1", won, writers)
		}
	}},
	{"UnknownFieldsAndNullsAreStoredAsGiven", func(t *testing.T, e *env) {
		c, k := e.login(t, alice), key(t)
		v := value("A")
		v["other"] = map[string]any{"deep": []any{int64(9007199254740991), int64(-3), true, nil, "é\u2028<&>"}}
		want, err := recordcid.Of(v)
		if err != nil {
			t.Fatal(err)
		}
		put, err := c.PutRecord(t.Context(), k, v, absent)
		if err != nil || put.CID != want {
			t.Fatalf("put: %v, CID %s, want %s", err, put.CID, want)
		}
		rec, err := c.GetRecord(t.Context(), k)
		if err != nil || rec.CID != want || rec.Value == nil {
			t.Fatalf("get: %v, %+v", err, rec)
		}
	}},
	{"SwapIsHonoured", func(t *testing.T, e *env) {
		c := e.login(t, alice)
		if ok, err := atproto.ProbeSwap(t.Context(), c, collection); err != nil || !ok {
			t.Errorf("ProbeSwap = %v, %v; want true", ok, err)
		}
		left, _, err := c.ListRecords(t.Context(), collection, "", 100)
		if err != nil || slices.ContainsFunc(left, func(r atproto.ListedRecord) bool { return strings.HasPrefix(r.RKey, "swap-probe") }) {
			t.Errorf("records after the probe = %v, %v; want no probe record", left, err)
		}
	}},
	{"TooLargeIsRefused", func(t *testing.T, e *env) {
		c, k := e.login(t, alice), key(t)
		before := latest(t, c)
		_, err := c.PutRecord(t.Context(), k, value(strings.Repeat("x", 1_100_000)), absent)
		wantErr(t, err, atproto.ErrTooLarge)
		wantLatest(t, c, before)
	}},
	{"DNSNamesAreRecordKeys", func(t *testing.T, e *env) {
		c := e.login(t, alice)
		for _, name := range []string{"a", "0", "a-b.c-d", "infra.example.com", strings.Repeat("x", 253)} {
			k := atproto.Key{Collection: collection, RKey: name}
			mustPut(t, c, k, "A", atproto.Swap{Any: true})
			wantRecord(t, c, k, "A")
		}
	}},
}
