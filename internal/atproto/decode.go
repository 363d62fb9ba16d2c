package atproto

import (
	"github.com/bluesky-social/indigo/atproto/atdata"
	"github.com/fxamacker/cbor/v2"
	"github.com/ipfs/go-cid"

	"socialweb.computer/infra-apiserver/internal/atproto/carproof"
	"socialweb.computer/infra-apiserver/internal/atproto/recordcid"
)

// record decodes the record block with the given CID. It returns carproof's errors unchanged.
func record(b *carproof.Blocks, id cid.Cid) (*Record, error) {
	data, err := b.Get(id)
	if err != nil {
		return nil, err
	}
	return decodeBlock(id.String(), data), nil
}

// decodeBlock decodes the bytes of a record. If they are not valid atproto data, Record.Value is
// nil.
func decodeBlock(id string, data []byte) *Record {
	if shallowCBOR.Wellformed(data) != nil {
		return &Record{CID: id}
	}
	value, err := atdata.UnmarshalCBOR(data)
	if err != nil {
		return &Record{CID: id}
	}
	return &Record{CID: id, Value: value}
}

// decodeJSON decodes a record, and reports whether its value matches the CID in the response.
func decodeJSON(r recordOutput) (*Record, bool) {
	if !shallowJSON(r.Value) {
		return nil, false
	}
	value, err := atdata.UnmarshalJSON(r.Value)
	if err != nil {
		return nil, false
	}
	if id, err := recordcid.Of(value); err != nil || id != r.CID {
		return nil, false
	}
	return &Record{CID: r.CID, Value: value}, true
}

// maxReadDepth limits the nesting depth of the records that are decoded. The cost of decoding grows
// with the square of the depth. Without a limit, a megabyte of brackets would take half a minute
// and gigabytes of memory. The data model's own limit is 32.
const maxReadDepth = 64

// shallowCBOR accepts well-formed CBOR that is nested at most maxReadDepth levels deep.
var shallowCBOR = func() cbor.DecMode {
	m, err := cbor.DecOptions{MaxNestedLevels: maxReadDepth, TagsMd: cbor.TagsAllowed}.DecMode()
	if err != nil {
		panic(err) // the options are constants
	}
	return m
}()

// shallowJSON reports whether b is nested at most maxReadDepth levels deep. It does not check that
// b is valid JSON.
func shallowJSON(b []byte) bool {
	depth, inString := 0, false
	for i := 0; i < len(b); i++ {
		switch c := b[i]; {
		case inString && c == '\\':
			i++
		case c == '"':
			inString = !inString
		case inString:
		case c == '{' || c == '[':
			depth++
			if depth > maxReadDepth {
				return false
			}
		case c == '}' || c == ']':
			depth--
		}
	}
	return true
}
