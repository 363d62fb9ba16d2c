package atproto

import (
	"bytes"
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/bluesky-social/indigo/atproto/atdata"
	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/atproto/internal/cartest"
	"socialweb.computer/infra-apiserver/internal/atproto/recordcid"
)

func TestDecodeRecord(t *testing.T) {
	data, err := atdata.MarshalCBOR(map[string]any{"$type": "a.b.c", "text": "x"})
	if err != nil {
		t.Fatal(err)
	}
	id, err := recordcid.OfBytes(data)
	if err != nil {
		t.Fatal(err)
	}
	if rec := (EncodedRecord{id, data}).Decode(); rec.CID != id || rec.Value["text"] != "x" {
		t.Errorf("got %+v, want the encoded record", rec)
	}
	if rec := (EncodedRecord{id, []byte{0xfb, 0x3f, 0xf8, 0, 0, 0, 0, 0, 0}}).Decode(); rec.Value != nil {
		t.Errorf("a float: got %+v, want a record without a value", rec)
	}
}

// The client must not decode a deeply nested record, because decoding would waste time. It must
// return the record with a nil Value.
func TestDeepRecordsAreNotDecoded(t *testing.T) {
	deep := slices.Concat([]byte{0xa1, 0x61, 'a'}, bytes.Repeat([]byte{0x81}, 900_000), []byte{0x80})
	if rec := (EncodedRecord{"cid", deep}).Decode(); rec.Value != nil || rec.CID != "cid" {
		t.Errorf("deep record = %+v, want a CID and no value", rec)
	}
	if _, ok := decodeJSON(recordOutput{Value: bytes.Repeat([]byte{'['}, 900_000)}); ok {
		t.Error("deeply nested JSON was decoded, want it rejected")
	}
	for text, want := range map[string]bool{
		`{"a":"[[[\\\"[[["}`: true, strings.Repeat("[", maxReadDepth) + strings.Repeat("]", maxReadDepth): true,
		strings.Repeat("[", maxReadDepth+1): false, `{"a":"` + strings.Repeat("[", 1000) + `"}`: true,
		strings.Repeat("[]", 1000): true, `"\`: true, ``: true,
	} {
		if err := checkJSON([]byte(text)); (err == nil) != want {
			t.Errorf("checkJSON(%.40s) = %v, want success: %v", text, err, want)
		}
	}
	// A record must still be decoded if it has the maximum depth that CheckRecord allows.
	v := testValue("A")
	inner := v
	for range maxDepth - 1 {
		next := map[string]any{}
		inner["d"] = next
		inner = next
	}
	if err := CheckRecord(v); err != nil {
		t.Fatal(err)
	}
	b, err := atdata.MarshalCBOR(v)
	if err != nil || (EncodedRecord{"cid", b}).Decode().Value == nil {
		t.Errorf("CBOR of the maximum depth was not decoded: %v", err)
	}
	j, err := json.Marshal(output(t, testKey, v, ""))
	var out recordOutput
	if err != nil || json.Unmarshal(j, &out) != nil {
		t.Fatal(err)
	}
	if _, ok := decodeJSON(out); !ok {
		t.Error("JSON of the maximum depth was not decoded")
	}
}

// A GET reads the JSON of a record and an ingest reads its CBOR, so both must draw the same line.
func TestWideRecordsAreNeitherReadNorWritten(t *testing.T) {
	list := func(item any, n int) []any { return slices.Repeat([]any{item}, n) }
	for name, c := range map[string]struct {
		a, b []any
		want error
	}{
		"most objects":      {a: list(map[string]any{}, maxObjects-1)},
		"too many objects":  {a: list(map[string]any{}, maxObjects), want: errTooWide},
		"most values":       {a: list(int64(300), maxItems/2), b: list("x", maxItems/2-7)},
		"too many values":   {a: list(int64(300), maxItems/2), b: list("x", maxItems/2-6), want: errTooWide},
		"text with symbols": {a: list(strings.Repeat("{,\u00a0", maxObjects), 8)},
	} {
		t.Run(name, func(t *testing.T) {
			value := map[string]any{"$type": testKey.Collection, "a": c.a, "b": append([]any{}, c.b...)}
			p := newRepoPDS(t, cartest.Repo{Records: map[string]map[string]any{testKey.Path(): value}})
			p.respond(getMethod, 200, output(t, testKey, value, ""))
			rec, err := p.client(t).GetRecord(t.Context(), testKey)
			require.NoError(t, err)
			require.Equal(t, c.want, rec.Unreadable)
			require.Equal(t, c.want != nil, rec.Value == nil)
			if c.want != nil {
				_, err = p.client(t).PutRecord(t.Context(), testKey, value, Swap{Any: true})
				require.ErrorIs(t, err, c.want)
			}
		})
	}
}

func TestPageOfLargeRecordsIsShortened(t *testing.T) {
	for name, content := range map[string]any{"long": strings.Repeat("x", 900_000), "wide": slices.Repeat([]any{map[string]any{}}, maxObjects-1)} {
		f, record := newFakePDS(t), output(t, testKey, map[string]any{"$type": testKey.Collection, "a": content}, "")
		f.on(listMethod, func(w http.ResponseWriter, r *http.Request) {
			limit, _ := strconv.Atoi(r.URL.Query().Get("limit"))
			reply(w, 200, map[string]any{"cursor": "next", "records": slices.Repeat([]any{record}, min(limit, 12))})
		})
		page, cursor, err := f.client(t, nil).ListRecords(t.Context(), testKey.Collection, "", 0)
		require.NoError(t, err, name)
		require.Equal(t, "next", cursor, name)
		require.NotEmpty(t, page, name)
		require.LessOrEqual(t, len(page)*Footprint(page[0].Value), 2*maxPageFootprint, name)
		require.Less(t, len(page), 12, name)
	}
}
