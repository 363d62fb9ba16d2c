package atproto

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
)

const someCID = "bafyreidfayvfuwqa7qlnopdjiqrxzs6blmoeu4rujcjtnci5beludirz2a"

// TestSwapInTheBody checks the request field swapRecord. Depending on the write's precondition,
// that field must be null, absent or a CID.
func TestSwapInTheBody(t *testing.T) {
	f := newFakePDS(t)
	var body map[string]json.RawMessage
	for _, m := range []string{putMethod, "com.atproto.repo.deleteRecord"} {
		f.on(m, func(w http.ResponseWriter, r *http.Request) {
			body = nil
			b, err := io.ReadAll(r.Body)
			if err == nil {
				err = json.Unmarshal(b, &body)
			}
			if err != nil {
				t.Error(err)
			}
			if r.ContentLength != int64(len(b)) {
				t.Errorf("Content-Length = %d, want %d", r.ContentLength, len(b))
			}
			reply(w, 200, map[string]any{"uri": "at://x", "cid": someCID})
		})
	}
	c := f.client(t, nil)
	for _, tc := range []struct {
		swap Swap
		want string
	}{
		{Swap{}, "null"},
		{Swap{Any: true}, ""},
		{Swap{Any: true, CID: someCID}, ""},
		{Swap{CID: someCID}, `"` + someCID + `"`},
	} {
		res, err := c.PutRecord(t.Context(), testKey, testValue("A"), tc.swap)
		if err != nil || res.Commit != nil || res.CID != someCID {
			t.Errorf("put with %+v = %+v, %v; want the CID and no commit", tc.swap, res, err)
		}
		if got := string(body["swapRecord"]); got != tc.want {
			t.Errorf("put %+v sends swapRecord %q, want %q", tc.swap, got, tc.want)
		}
		if got := string(body["validate"]); got != "false" {
			t.Errorf("put sends validate %q, want false", got)
		}
		if tc.swap == (Swap{}) {
			continue
		}
		if commit, err := c.DeleteRecord(t.Context(), testKey, tc.swap); err != nil || commit != nil {
			t.Errorf("delete with %+v = %+v, %v; want no commit", tc.swap, commit, err)
		}
		if got := string(body["swapRecord"]); got != tc.want {
			t.Errorf("delete %+v sends swapRecord %q, want %q", tc.swap, got, tc.want)
		}
	}
}

// The request body must not escape the characters <, > and & in a record. Escaping them would make
// records that contain scripts larger.
func TestBodyIsNotEscapedForHTML(t *testing.T) {
	f := newFakePDS(t)
	var body string
	f.on(putMethod, func(w http.ResponseWriter, r *http.Request) {
		b, err := io.ReadAll(r.Body)
		if err != nil {
			t.Error(err)
		}
		body = string(b)
		reply(w, 200, map[string]any{"uri": "at://x", "cid": someCID})
	})
	const script = "a && b <c >d"
	if _, err := f.client(t, nil).PutRecord(t.Context(), testKey, testValue(script), Swap{}); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(body, `"`+script+`"`) || strings.HasSuffix(body, "\n") {
		t.Errorf("body = %s, want the unescaped script and no trailing newline", body)
	}
}

// TestBadWritesAreNotSent uses records and keys that a PDS would reject or modify. The client must
// reject them without sending a request.
func TestBadWritesAreNotSent(t *testing.T) {
	f := newFakePDS(t)
	c := f.client(t, nil)
	deep := map[string]any{}
	for range 40 {
		deep = map[string]any{"d": deep}
	}
	for name, v := range map[string]map[string]any{
		"no type":           {"description": "A"},
		"empty type":        {"$type": ""},
		"type not a string": {"$type": int64(1)},
		"float":             {"$type": "a.b.c", "x": 1.5},
		"large integer":     {"$type": "a.b.c", "x": []any{int64(1) << 53}},
		"small integer":     {"$type": "a.b.c", "x": -(int64(1) << 53)},
		"invalid UTF-8":     {"$type": "a.b.c", "x": "\xff"},
		"invalid UTF-8 key": {"$type": "a.b.c", "\xff": ""},
		"raw link":          {"$type": "a.b.c", "x": map[string]any{"$link": someCID}},
		"raw bytes":         {"$type": "a.b.c", "x": map[string]any{"$bytes": "AA"}},
		"deep":              {"$type": "a.b.c", "x": deep},
		"other Go type":     {"$type": "a.b.c", "x": []string{"a"}},
	} {
		if _, err := c.PutRecord(t.Context(), testKey, v, Swap{}); !errors.Is(err, ErrInvalidRecord) {
			t.Errorf("%s: got %v, want ErrInvalidRecord", name, err)
		}
	}
	for _, k := range []Key{{}, {"nonsid", "a"}, {testKey.Collection, ""}, {testKey.Collection, "."}, {testKey.Collection, "a/b"}, {testKey.Collection, "a b"}} {
		if _, err := c.PutRecord(t.Context(), k, testValue("A"), Swap{}); !errors.Is(err, ErrInvalidRecord) {
			t.Errorf("put %v: got %v, want ErrInvalidRecord", k, err)
		}
		if _, err := c.DeleteRecord(t.Context(), k, Swap{Any: true}); !errors.Is(err, ErrInvalidRecord) {
			t.Errorf("delete %v: got %v, want ErrInvalidRecord", k, err)
		}
		if _, err := c.GetRecord(t.Context(), k); !errors.Is(err, ErrInvalidRecord) {
			t.Errorf("get %v: got %v, want ErrInvalidRecord", k, err)
		}
	}
	if _, err := c.PutRecord(t.Context(), testKey, testValue("A"), Swap{CID: "junk"}); !errors.Is(err, ErrInvalidSwap) {
		t.Errorf("invalid swap CID: got %v, want ErrInvalidSwap", err)
	}
	if _, err := c.DeleteRecord(t.Context(), testKey, Swap{}); !errors.Is(err, ErrInvalidSwap) {
		t.Errorf("delete with an empty swap: got %v, want ErrInvalidSwap", err)
	}
	if n := f.count(putMethod) + f.count("com.atproto.repo.deleteRecord"); n != 0 {
		t.Errorf("%d requests were sent, want 0", n)
	}
}

// In this test, the PDS answers a write with status 200, but the response contains an invalid CID
// or commit. The client must return ErrUnknownOutcome.
func TestBadWriteResponseIsUnknownOutcome(t *testing.T) {
	f := newFakePDS(t)
	c := f.client(t, nil)
	for name, answer := range map[string]map[string]any{
		"no cid":      {"uri": "at://x"},
		"junk cid":    {"cid": "junk"},
		"junk rev":    {"cid": someCID, "commit": map[string]any{"cid": someCID, "rev": "7"}},
		"junk commit": {"cid": someCID, "commit": map[string]any{"cid": "", "rev": "3kabcdefghi22"}},
	} {
		f.respond(putMethod, 200, answer)
		if err := put(c); !errors.Is(err, ErrUnknownOutcome) {
			t.Errorf("%s: got %v, want ErrUnknownOutcome", name, err)
		}
	}
}

func TestWriteToAnInactiveRepo(t *testing.T) {
	f := newFakePDS(t)
	c := f.client(t, nil)
	f.respond(putMethod, 400, xrpcError("InvalidRequest", "Could not find repo: "+testDID))
	for name, want := range map[string]error{"RepoDeactivated": ErrRepoInactive, "RepoTakendown": ErrRepoInactive, "RepoNotFound": ErrRepoNotFound} {
		f.respond(latestMethod, 400, xrpcError(name, ""))
		if err := put(c); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", name, err, want)
		}
	}
	f.respond(latestMethod, 200, map[string]any{"cid": someCID, "rev": "3kabcdefghi22"})
	if err := put(c); !errors.Is(err, ErrUnavailable) || errors.Is(err, ErrUnknownOutcome) {
		t.Errorf("an active repository that could not be found: got %v, want only ErrUnavailable", err)
	}
}
