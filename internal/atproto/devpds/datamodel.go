package devpds

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"

	"github.com/bluesky-social/indigo/atproto/atdata"
	"github.com/ipfs/go-cid"
)

// maxSafeInteger is the greatest integer that the reference PDS can encode.
const maxSafeInteger = 1<<53 - 1

// parseJSON decodes a request body. Numbers are decoded as json.Number.
func parseJSON(body []byte) (any, error) {
	dec := json.NewDecoder(bytes.NewReader(body))
	dec.UseNumber()
	var v any
	if err := dec.Decode(&v); err != nil {
		return nil, fmt.Errorf("parse JSON: %w", err)
	}
	if dec.More() {
		return nil, errors.New("parse JSON: data after the value")
	}
	return v, nil
}

// decoder converts decoded JSON to the atproto data model (https://atproto.com/specs/data-model).
// It is as lenient as the reference PDS.
type decoder struct {
	// unencodable is set if the input has an integer that a float64 cannot represent exactly. The
	// reference PDS accepts such input, and fails later when it encodes the record.
	unencodable bool
	// blobs and legacyBlobs are the CIDs of the blob references in the current and the legacy
	// format.
	blobs, legacyBlobs []string
}

// fromJSON converts a value to the data model. An object remains an object unless it is a
// well-formed $link or $bytes. The argument path is used in error messages.
func (d *decoder) fromJSON(v any, path string) (any, error) {
	switch v := v.(type) {
	case json.Number:
		return d.integer(v, path)
	case []any:
		out := make([]any, len(v))
		for i, e := range v {
			var err error
			if out[i], err = d.fromJSON(e, path+"["+strconv.Itoa(i)+"]"); err != nil {
				return nil, err
			}
		}
		return out, nil
	case map[string]any:
		if special, ok := linkOrBytes(v); ok {
			return special, nil
		}
		out := make(map[string]any, len(v))
		for k, e := range v {
			var err error
			if out[k], err = d.fromJSON(e, path+"."+k); err != nil {
				return nil, err
			}
		}
		d.noteBlob(out)
		return out, nil
	default:
		return v, nil
	}
}

// noteBlob saves v's CID in the decoder if v is a blob reference.
func (d *decoder) noteBlob(v map[string]any) {
	mimeType, _ := v["mimeType"].(string)
	if mimeType == "" {
		return
	}
	ref, isLink := v["ref"].(atdata.CIDLink)
	size, sized := v["size"].(int64)
	if v["$type"] == "blob" && isLink && sized && size >= 0 && len(v) == 4 {
		d.blobs = append(d.blobs, ref.String())
		return
	}
	if text, ok := v["cid"].(string); ok && len(v) == 2 {
		if _, err := cid.Decode(text); err == nil {
			d.legacyBlobs = append(d.legacyBlobs, text)
		}
	}
}

// integer converts a JSON number as JavaScript does, so 1.0 and 1e3 are integers. It rejects
// fractions.
func (d *decoder) integer(n json.Number, path string) (any, error) {
	f, err := n.Float64()
	if err != nil || f != math.Trunc(f) {
		return nil, invalidRequest("Expected one of null, boolean, integer, string, cid, bytes, array or object value type (got %s) at %s", n, path)
	}
	if math.Abs(f) > maxSafeInteger {
		d.unencodable = true
		return int64(0), nil
	}
	return int64(f), nil
}

// linkOrBytes decodes an object of the form {"$link": …} or {"$bytes": …}.
func linkOrBytes(v map[string]any) (any, bool) {
	if len(v) != 1 {
		return nil, false
	}
	if s, ok := v["$link"].(string); ok {
		c, err := cid.Decode(s)
		return atdata.CIDLink(c), err == nil
	}
	if s, ok := v["$bytes"].(string); ok {
		for _, enc := range []*base64.Encoding{base64.RawStdEncoding, base64.StdEncoding} {
			if b, err := enc.DecodeString(s); err == nil {
				return atdata.Bytes(b), true
			}
		}
	}
	return nil, false
}
