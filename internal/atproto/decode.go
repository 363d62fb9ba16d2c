package atproto

import (
	"errors"

	"github.com/bluesky-social/indigo/atproto/atdata"

	"socialweb.computer/infra-apiserver/internal/atproto/recordcid"
)

// EncodedRecord is a verified record that has not been decoded, and therefore needs little memory.
type EncodedRecord struct {
	// CID is the record's content identifier.
	CID string
	// Data contains the record's CBOR.
	Data []byte
}

// errNotData does not quote the decoder, whose errors can contain the record's text.
var errNotData = errors.New("its content is not atproto data: it may contain a float, or be larger than 1 MiB")

// Decode decodes the record. If that fails, Record.Value is nil.
func (e EncodedRecord) Decode() *Record {
	if err := checkCBOR(e.Data); err != nil {
		return &Record{CID: e.CID, Unreadable: err}
	}
	value, err := atdata.UnmarshalCBOR(e.Data)
	if err != nil {
		return &Record{CID: e.CID, Unreadable: errNotData}
	}
	return &Record{CID: e.CID, Value: value}
}

// decodeJSON decodes a record, and reports whether its value is within the limits and matches the CID in the response.
func decodeJSON(r recordOutput) (*Record, bool) {
	if checkJSON(r.Value) != nil {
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
