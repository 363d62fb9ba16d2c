package lexicons

import (
	"errors"
	"fmt"
	"sort"
	"strings"

	"github.com/bluesky-social/indigo/atproto/lexicon"
)

// locate returns the path of a record's invalid field. If several fields are invalid, it returns
// the first in alphabetical order. It returns a nil error if it finds no invalid field.
//
// The validator in indigo decides whether a record is valid, but does not report the path of the
// invalid field. This function therefore validates each value separately against the matching part
// of the lexicon.
func locate(cat lexicon.Catalog, nsid string, record map[string]any) (string, error) {
	def, err := cat.Resolve(nsid)
	if err != nil {
		return "$type", err
	}
	main, ok := def.Def.(lexicon.SchemaRecord)
	if !ok {
		return "$type", fmt.Errorf("lexicon %s does not define a record", nsid)
	}
	w := walk{cat: cat}
	path, err := w.object(nsid, main.Record, record, "")
	return path, err
}

// walk traverses a value together with its schema.
type walk struct {
	cat lexicon.Catalog
}

// value validates v against its schema. base is the NSID against which local references are
// resolved.
func (w walk) value(base string, def, v any, path string) (string, error) {
	if v == nil {
		return path, errors.New("null is not allowed: omit the field")
	}
	switch s := def.(type) {
	case lexicon.SchemaString:
		return path, s.Validate(v, 0)
	case lexicon.SchemaInteger:
		return path, s.Validate(v)
	case lexicon.SchemaBoolean:
		return path, s.Validate(v)
	case lexicon.SchemaArray:
		return w.array(base, s, v, path)
	case lexicon.SchemaObject:
		return w.object(base, s, v, path)
	case lexicon.SchemaRef:
		ref := s.Ref
		if strings.HasPrefix(ref, "#") {
			ref = base + ref
		}
		next, err := w.cat.Resolve(ref)
		if err != nil {
			return path, err
		}
		nsid, _, _ := strings.Cut(ref, "#")
		return w.value(nsid, next.Def, v, path)
	default:
		// The project's lexicons use no other type.
		return path, nil
	}
}

func (w walk) object(base string, s lexicon.SchemaObject, v any, path string) (string, error) {
	obj, ok := v.(map[string]any)
	if !ok {
		return path, fmt.Errorf("expected an object, got %T", v)
	}
	for _, name := range s.Required {
		if _, ok := obj[name]; !ok {
			return join(path, name), errors.New("required, but missing")
		}
	}
	names := make([]string, 0, len(s.Properties))
	for name := range s.Properties {
		names = append(names, name)
	}
	sort.Strings(names)
	for _, name := range names {
		field, ok := obj[name]
		if !ok {
			continue
		}
		if p, err := w.value(base, s.Properties[name].Inner, field, join(path, name)); err != nil {
			return p, err
		}
	}
	return path, nil
}

func (w walk) array(base string, s lexicon.SchemaArray, v any, path string) (string, error) {
	items, ok := v.([]any)
	if !ok {
		return path, fmt.Errorf("expected an array, got %T", v)
	}
	if s.MaxLength != nil && len(items) > *s.MaxLength {
		return path, fmt.Errorf("%d items, at most %d are allowed", len(items), *s.MaxLength)
	}
	for i, item := range items {
		if p, err := w.value(base, s.Items.Inner, item, fmt.Sprintf("%s[%d]", path, i)); err != nil {
			return p, err
		}
	}
	return path, nil
}

// join appends a field name to a path.
func join(path, name string) string {
	if path == "" {
		return name
	}
	return path + "." + name
}
