package atproto

import (
	"encoding/json"
	"errors"
	"net/http"
	"testing"
)

func TestProbeSwap(t *testing.T) {
	f := newFakePDS(t)
	c := f.client(t, nil)
	probe := func(want bool, wantErr error) {
		t.Helper()
		got, err := ProbeSwap(t.Context(), c, testKey.Collection)
		if got != want || !errors.Is(err, wantErr) {
			t.Errorf("ProbeSwap = %v, %v; want %v, %v", got, err, want, wantErr)
		}
	}
	// This fake PDS implements compare-and-swap as the lexicon specifies. ProbeSwap detects this by
	// writing a temporary record, which it must delete afterwards.
	written := false
	f.on(putMethod, func(w http.ResponseWriter, r *http.Request) {
		var in putRecordInput
		if err := json.NewDecoder(r.Body).Decode(&in); err != nil {
			t.Error(err)
		}
		if written || string(in.SwapRecord) != "null" {
			reply(w, 400, xrpcError("InvalidSwap", "Record was at another"))
			return
		}
		written = true
		reply(w, 200, map[string]any{"cid": someCID, "commit": map[string]any{"cid": someCID, "rev": "3jzfcijpj2z2a"}})
	})
	f.on("com.atproto.repo.deleteRecord", func(w http.ResponseWriter, _ *http.Request) {
		written = false
		reply(w, 200, map[string]any{})
	})
	probe(true, nil)
	if !c.SwapMatchesLexicon() || written {
		t.Errorf("SwapMatchesLexicon = %t, record left behind = %t; want true and false", c.SwapMatchesLexicon(), written)
	}
	deletes := f.count("com.atproto.repo.deleteRecord")
	f.respond(putMethod, 401, xrpcError("AuthMissing", ""))
	probe(false, ErrUnauthorized)
	if n := f.count("com.atproto.repo.deleteRecord"); n != deletes {
		t.Errorf("got %d deletes, want no new delete after a rejected put", n)
	}
	var rkey, deleted string
	take := func(rkey *string, answer map[string]any) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			var in putRecordInput
			if err := json.NewDecoder(r.Body).Decode(&in); err != nil {
				t.Error(err)
			}
			*rkey = in.RKey
			reply(w, 200, answer)
		}
	}
	f.on(putMethod, take(&rkey, map[string]any{"cid": someCID}))
	f.on("com.atproto.repo.deleteRecord", take(&deleted, map[string]any{}))
	probe(false, nil)
	if rkey == "" || rkey != deleted {
		t.Errorf("the probe wrote %q and deleted %q, want the same key", rkey, deleted)
	}
	f.respond("com.atproto.repo.deleteRecord", 500, nil)
	probe(false, ErrUnknownOutcome)
}
