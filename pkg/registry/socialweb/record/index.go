package record

import (
	"socialweb.computer/infra-apiserver/internal/atproto/recordmap"
	schemas "socialweb.computer/infra-apiserver/lexicons"
)

var _ recordmap.Indexed = mapper{}

// IsIndexKey implements recordmap.Indexed. The owner of the socialweb.computer domain has its own
// client, which keeps an index of all deployments of both kinds. That index is the record "self" in
// the Infra collection.
func (m mapper) IsIndexKey(rkey string) bool { return m.collection == schemas.Infra && rkey == "self" }

// IsIndex implements recordmap.Indexed.
func (mapper) IsIndex(record map[string]any) bool { return record["index"] != nil }
