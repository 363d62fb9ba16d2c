package atproto

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/bluesky-social/indigo/atproto/atdata"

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
	if rec := decodeBlock(id, data); rec.CID != id || rec.Value["text"] != "x" {
		t.Errorf("got %+v, want the encoded record", rec)
	}
	if rec := decodeBlock(id, []byte{0xfb, 0x3f, 0xf8, 0, 0, 0, 0, 0, 0}); rec.Value != nil {
		t.Errorf("a float: got %+v, want a record without a value", rec)
	}
}

// The client must not decode a deeply nested record, because decoding would waste time. It must
// return the record with a nil Value.
func TestDeepRecordsAreNotDecoded(t *testing.T) {
	deep := slices.Concat([]byte{0xa1, 0x61, 'a'}, bytes.Repeat([]byte{0x81}, 900_000), []byte{0x80})
	if rec := decodeBlock("cid", deep); rec.Value != nil || rec.CID != "cid" {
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
		if shallowJSON([]byte(text)) != want {
			t.Errorf("shallowJSON(%.40s) = %v, want %v", text, !want, want)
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
	if err != nil || decodeBlock("cid", b).Value == nil {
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
