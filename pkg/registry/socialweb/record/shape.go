package record

import (
	"fmt"
	"math"
	"slices"

	"github.com/bluesky-social/indigo/atproto/syntax"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"socialweb.computer/infra-apiserver/internal/atproto/lexicons"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	schemas "socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/registry/socialweb/validation"
)

// The definitions of a contract and its parts in the lexicon.
const (
	contractDef  = schemas.Infra + "#contract"
	resourcesDef = schemas.Infra + "#resources"
	portDef      = schemas.Infra + "#port"
	dataDef      = schemas.Infra + "#data"
)

// mainFields says what each of those objects contains, for errors.
var mainFields = map[string]string{
	contractDef: " with a name and a state", resourcesDef: " with cpu, memory and storage", portDef: " with a name and a port", dataDef: " with paths",
}

// shapeFaults lists the fields of a record that have the wrong type or are missing. API validation
// cannot detect these errors, and the lexicon validator reports only the first one.
func shapeFaults(collection string, record map[string]any) field.ErrorList {
	if record["$type"] != collection {
		return field.ErrorList{invalidValue(field.NewPath("$type"), record["$type"], fmt.Sprintf("must be %q", collection))}
	}
	var s shape
	s.text(record, "description", nil)
	if collection == schemas.EphemeralInfra {
		s.number(record, "ttlSeconds", nil)
		s.number(record, "ttlSecondsAfterFinished", nil)
		s.text(record, "endWhen", nil)
	}
	if v, ok := record["createdAt"]; ok {
		word, isText := v.(string)
		if _, err := syntax.ParseDatetime(word); !isText || err != nil {
			s.add(invalidValue(field.NewPath("createdAt"), v, "not a time: use a value such as \"2026-11-30T03:00:00Z\", or omit it"))
		}
	}
	path := field.NewPath("contracts")
	v, ok := record["contracts"]
	if !ok {
		return s.faults
	}
	s.objects(contractDef, v, path)
	return s.faults
}

// shape collects the type errors of a record.
type shape struct{ faults field.ErrorList }

func (s *shape) add(e *field.Error) { s.faults = append(s.faults, e) }

// object checks a value against a definition in the lexicon.
func (s *shape) object(def string, v any, path *field.Path) {
	m, ok := v.(map[string]any)
	if !ok {
		s.add(invalidValue(path, v, "must be an object"+mainFields[def]+", not "+kindOf(v)))
		return
	}
	for key, p := range lexicons.Properties(def) {
		value, present := m[key]
		switch {
		case def == portDef && key == "port":
			s.port(value, path.Child(key))
		case !present:
		case def == dataDef && key == "keepDays":
			s.days(value, path.Child(key))
		case p.Type == "object" && p.List:
			s.objects(p.Ref, value, path.Child(key))
		case p.Type == "object":
			s.object(p.Ref, value, path.Child(key))
		case p.Type == "string" && p.List, def == contractDef && key == "policyArgs": // normalize has made it a list.
			s.texts(m, key, path)
		case p.Type == "string":
			s.text(m, key, path)
		case p.Type == "integer" && !p.List:
			s.number(m, key, path)
		}
	}
}

func (s *shape) objects(def string, v any, path *field.Path) {
	list, ok := v.([]any)
	if !ok {
		s.add(invalidValue(path, v, "must be a list, not "+kindOf(v)))
	}
	for i, item := range list[:min(len(list), validation.MaxContracts)] { // API validation rejects a longer list.
		s.object(def, item, path.Index(i))
	}
}

func (s *shape) port(v any, path *field.Path) {
	if n, ok := v.(int64); !ok {
		s.add(invalidValue(path, v, "must be a number from 1 to 65535"))
	} else if n != int64(int32(n)) {
		s.add(field.Invalid(path, n, "must be 1 to 65535"))
	}
}

func (s *shape) days(v any, path *field.Path) {
	if n, ok := v.(int64); !ok || n != int64(int32(n)) {
		s.add(invalidValue(path, v, "must be a whole number of days, such as 30"))
	}
}

func (s *shape) text(m map[string]any, key string, path *field.Path) {
	if v, ok := m[key]; ok {
		s.isText(v, path.Child(key), key)
	}
}

func (s *shape) isText(v any, path *field.Path, key string) {
	if _, ok := v.(string); !ok {
		s.add(invalidValue(path, redact(v, key), "must be a string, not "+kindOf(v)))
	}
}

func (s *shape) texts(m map[string]any, key string, path *field.Path) {
	v, ok := m[key]
	if !ok {
		return
	}
	list, ok := v.([]any)
	if !ok {
		s.add(invalidValue(path.Child(key), redact(v, key), "must be a list of strings, not "+kindOf(v)))
		return
	}
	const most = max(validation.MaxDIDs, validation.MaxSSHKeys, validation.MaxPolicyArgs)
	for i, e := range list[:min(len(list), most)] { // API validation rejects a longer list.
		s.isText(e, path.Child(key).Index(i), key)
	}
}

func (s *shape) number(m map[string]any, key string, path *field.Path) {
	v, ok := m[key]
	if !ok {
		return
	}
	n, ok := v.(int64)
	switch {
	case !ok:
		s.add(invalidValue(path.Child(key), v, "must be a whole number of seconds, not "+kindOf(v)))
	case n < math.MinInt32 || n > math.MaxInt32:
		s.add(field.Invalid(path.Child(key), n, "is out of range: specify the time in seconds"))
	}
}

// redact returns v, or nil if the field may contain a secret.
func redact(v any, key string) any {
	if slices.Contains([]string{"sshAuthorizedKeys", "userData", "prepare"}, key) {
		return nil
	}
	return v
}

// invalidValue returns a field error. It includes the value only if it is a string, number or
// boolean.
func invalidValue(path *field.Path, v any, remedy string) *field.Error {
	switch t := v.(type) {
	case string:
		return field.Invalid(path, printable.Value(t), remedy)
	case int64, bool:
		return field.Invalid(path, t, remedy)
	default:
		return field.Invalid(path, field.OmitValueType{}, remedy)
	}
}

// kindOf names the type of a value of the atproto data model.
func kindOf(v any) string {
	switch v.(type) {
	case nil:
		return "null"
	case string:
		return "a string"
	case int64:
		return "a number"
	case bool:
		return "true or false"
	case []any:
		return "a list"
	case map[string]any:
		return "an object"
	default:
		return "bytes, a link or a blob"
	}
}
