package record

import (
	"socialweb.computer/infra-apiserver/internal/atproto/recordmap"
	schemas "socialweb.computer/infra-apiserver/lexicons"
)

var _ recordmap.Indexed = mapper{}

// IsIndexKey implements recordmap.Indexed. It recognizes the record with the key "self" in the
// Infra collection. That record is not a deployment, but an index of all deployments of both kinds.
// Another atproto client maintains the index. That client belongs to the owner of the
// socialweb.computer domain.
func (m mapper) IsIndexKey(rkey string) bool { return m.collection == schemas.Infra && rkey == "self" }

// IsIndex implements recordmap.Indexed.
func (mapper) IsIndex(record map[string]any) bool { return record["index"] != nil }
