package mapping

import (
	"socialweb.computer/infra-apiserver/internal/atproto"
)

// IsIndexKey reports whether the record with this key can be an index.
func (t *Translator) IsIndexKey(rkey string) bool {
	indexed, ok := t.mapper.(Indexed)
	return ok && indexed.IsIndexKey(rkey)
}

// IsIndex reports whether rec, which may be nil, is an index.
func (t *Translator) IsIndex(rkey string, rec *atproto.Record) bool {
	return rec != nil && t.IsIndexKey(rkey) && t.mapper.(Indexed).IsIndex(rec.Value)
}

// Valid reports whether a record can be served as an object.
func (t *Translator) Valid(rkey string, rec *atproto.Record) bool {
	_, err := t.decodeRecord(rkey, rec, t.mapper.New())
	return err == nil
}
