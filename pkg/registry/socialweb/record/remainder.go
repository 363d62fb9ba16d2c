package record

import (
	"maps"
	"slices"

	"socialweb.computer/infra-apiserver/internal/atproto/lexicons"
)

// remainder contains the parts of a record that the API object cannot represent. Examples are the
// record's original createdAt, and fields from another client or a newer lexicon.
type remainder struct {
	fields    map[string]any            // unknown top-level fields
	contracts map[string]map[string]any // unknown fields of each contract, by contract name
	// original contains the values that fields had before normalize replaced them. Its contracts
	// are keyed by name.
	original map[string]any
	// endedStatus is the status of an ended record, which is written back unchanged.
	endedStatus map[string]any
	// dialect is the result of dialectOf.
	dialect string
}

var (
	knownFields    = set("$type", "description", "contracts", "status")
	knownEphemeral = set("$type", "description", "contracts", "status", "ttlSeconds", "ttlSecondsAfterFinished", "endWhen")

	knownContract  = knownIn(contractDef)
	knownResources = knownIn(resourcesDef)
	knownPort      = knownIn(portDef)
	knownData      = knownIn(dataDef)
)

// knownIn returns the fields of a definition in the lexicon.
func knownIn(def string) map[string]bool {
	return set(slices.Collect(maps.Keys(lexicons.Properties(def)))...)
}

func set(keys ...string) map[string]bool {
	out := make(map[string]bool, len(keys))
	for _, k := range keys {
		out[k] = true
	}
	return out
}

func remainderOf(record map[string]any, ephemeral bool) remainder {
	known := knownFields
	if ephemeral {
		known = knownEphemeral
	}
	r := remainder{fields: unknownFields(record, known), contracts: map[string]map[string]any{}}
	list, _ := record["contracts"].([]any)
	for _, e := range list {
		m, _ := e.(map[string]any)
		extra := unknownFields(m, knownContract)
		collectUnknownGuestFields(m, extra)
		if len(extra) > 0 {
			r.contracts[text(m, "name")] = extra
		}
	}
	return r
}

func unknownFields(m map[string]any, known map[string]bool) map[string]any {
	out := map[string]any{}
	for k, v := range m {
		if !known[k] {
			out[k] = v
		}
	}
	return out
}

// value converts the remainder to the atproto data model. It returns nil if the remainder is empty.
func (r remainder) value() map[string]any {
	out := map[string]any{}
	if len(r.fields) > 0 {
		out["fields"] = r.fields
	}
	if len(r.contracts) > 0 {
		contracts := map[string]any{}
		for name, extra := range r.contracts {
			contracts[name] = extra
		}
		out["contracts"] = contracts
	}
	if len(r.original) > 0 {
		out["original"] = r.original
	}
	if r.endedStatus != nil {
		out["endedStatus"] = r.endedStatus
	}
	put(out, "dialect", r.dialect)
	if len(out) == 0 {
		return nil
	}
	return out
}

func readRemainder(value map[string]any) remainder {
	r := remainder{contracts: map[string]map[string]any{}}
	r.fields, _ = value["fields"].(map[string]any)
	r.original, _ = value["original"].(map[string]any)
	r.endedStatus, _ = value["endedStatus"].(map[string]any)
	r.dialect = text(value, "dialect")
	contracts, _ := value["contracts"].(map[string]any)
	for name, extra := range contracts {
		if m, ok := extra.(map[string]any); ok {
			r.contracts[name] = m
		}
	}
	return r
}

// withoutNulls removes known fields whose value is null, because many clients write null for an
// unset field. It keeps unknown fields that are null. It also keeps a null "contracts" field, which
// makes the record malformed. Treating that field as an empty list would release every guest.
func withoutNulls(record map[string]any) map[string]any {
	out := maps.Clone(record)
	drop := func(m map[string]any, known map[string]bool) {
		for k, v := range m {
			if v == nil && known[k] && k != "$type" && k != "contracts" {
				delete(m, k)
			}
		}
	}
	drop(out, knownEphemeral)
	if v, ok := out["createdAt"]; ok && v == nil {
		delete(out, "createdAt")
	}
	list, _ := out["contracts"].([]any)
	if list == nil {
		return out
	}
	contracts := make([]any, len(list))
	for i, e := range list {
		contracts[i] = e
		if m, ok := e.(map[string]any); ok {
			c := maps.Clone(m)
			drop(c, knownContract)
			if data, ok := c["data"].(map[string]any); ok {
				data = maps.Clone(data)
				drop(data, knownData)
				c["data"] = data
			}
			contracts[i] = c
		}
	}
	out["contracts"] = contracts
	return out
}
