package repository

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"sync"

	"github.com/bluesky-social/indigo/atproto/atdata"
	"github.com/ipfs/go-cid"
	cbor "github.com/ipfs/go-ipld-cbor"
	"github.com/multiformats/go-multihash"
)

// JSON returns the value of one of the snapshot's records as JSON.
func (s *Snapshot) JSON(r Record) (json.RawMessage, error) { return r.json.value(s.bytes(r.CID)) }

// Encode returns a record's DRISL (deterministic DAG-CBOR) bytes and their CID.
func Encode(value map[string]any) ([]byte, cid.Cid, error) {
	data, err := atdata.MarshalCBOR(value)
	if err != nil {
		return nil, cid.Undef, fmt.Errorf("encode record: %w", err)
	}
	c, err := hashBlock(data)
	return data, c, err
}

// hashBlock returns a block's CID (v1, dag-cbor, sha-256).
func hashBlock(data []byte) (cid.Cid, error) {
	c, err := cid.NewPrefixV1(cid.DagCBOR, multihash.SHA2_256).Sum(data)
	if err != nil {
		return cid.Undef, fmt.Errorf("hash block: %w", err)
	}
	return c, nil
}

// lazyJSON caches the JSON form of a record, which is computed on first use.
type lazyJSON struct {
	once sync.Once
	data json.RawMessage
	err  error
}

// value returns the JSON form of the record block data.
func (l *lazyJSON) value(data []byte) (json.RawMessage, error) {
	l.once.Do(func() {
		var raw map[string]any
		if l.err = cbor.DecodeInto(data, &raw); l.err != nil {
			l.err = fmt.Errorf("decode record: %w", l.err)
			return
		}
		l.data, l.err = json.Marshal(toJSON(raw))
	})
	return l.data, l.err
}

// toJSON converts links and bytes in decoded CBOR to their JSON form in the atproto data model.
func toJSON(v any) any {
	switch v := v.(type) {
	case cid.Cid:
		return map[string]string{"$link": v.String()}
	case []byte:
		return map[string]string{"$bytes": base64.RawStdEncoding.EncodeToString(v)}
	case []any:
		for i := range v {
			v[i] = toJSON(v[i])
		}
	case map[string]any:
		for k := range v {
			v[k] = toJSON(v[k])
		}
	}
	return v
}
