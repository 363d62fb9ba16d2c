package mapping

import (
	"k8s.io/apimachinery/pkg/runtime"

	"socialweb.computer/infra-apiserver/internal/atproto"
)

// Indexed is a Mapper whose collection can contain an index that other software maintains. The
// storage does not serve, overwrite or delete an index.
type Indexed interface {
	// IsIndexKey reports whether the record with this key can be an index.
	IsIndexKey(rkey string) bool
	// IsIndex reports whether a record with such a key is an index.
	IsIndex(record map[string]any) bool
}

// Releaser is a Mapper whose declarations can release guests.
type Releaser interface {
	// Releases reports whether the update asks for the release of a guest. Such an update may
	// spend the account's reserved write points.
	Releases(old, updated runtime.Object) bool
}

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
