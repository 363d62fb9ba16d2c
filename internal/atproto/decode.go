package atproto

import (
	"fmt"

	"github.com/bluesky-social/indigo/atproto/atdata"
	"github.com/fxamacker/cbor/v2"
	"github.com/ipfs/go-cid"

	"socialweb.computer/infra-apiserver/internal/atproto/carproof"
	"socialweb.computer/infra-apiserver/internal/atproto/recordcid"
)

// DecodeRecord reads a record's bytes (DAG-CBOR), as a commit holds them. Its
// error wraps ErrBadData: they are not what id, a CID, names. Bytes that are no
// atproto data make a Record without a Value.
func DecodeRecord(id string, data []byte) (*Record, error) {
	is, err := recordcid.OfBytes(data)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrBadData, err)
	}
	if is != id {
		return nil, fmt.Errorf("%w: expected record CID %s, got %s", ErrBadData, clip(id), is)
	}
	return decodeBlock(id, data), nil
}

// record decodes the record block id; its error is carproof's.
func record(b *carproof.Blocks, id cid.Cid) (*Record, error) {
	data, err := b.Get(id)
	if err != nil {
		return nil, err
	}
	return decodeBlock(id.String(), data), nil
}

// decodeBlock decodes a record's bytes. They are kept without a value where they
// are no atproto data: see Record.Value.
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

// decodeJSON gives the record if its value has the CID that came with it.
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

// maxReadDepth is how deep the containers of a record may be nested for us to
// look into it. The decoders that we use take time and memory that grow with the
// square of the depth: a record of a megabyte of brackets would take them half a
// minute and gigabytes. The data model's own limit is 32.
const maxReadDepth = 64

// shallowCBOR accepts well-formed CBOR of a reasonable depth.
var shallowCBOR = func() cbor.DecMode {
	m, err := cbor.DecOptions{MaxNestedLevels: maxReadDepth, TagsMd: cbor.TagsAllowed}.DecMode()
	if err != nil {
		panic(err) // the options are constants
	}
	return m
}()

// shallowJSON tells whether b nests at most maxReadDepth containers; whether it
// is JSON at all is for the decoder to say.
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
