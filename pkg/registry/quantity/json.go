package quantity

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"

	"k8s.io/apimachinery/pkg/util/validation/field"
)

// fields lists the names of the API's quantity fields.
var fields = []string{"cpu", "memory", "storage", "diskUsage", "maxSize"}

// isField reports whether a field of this name is a quantity when it occurs in a spec or status.
func isField(name string) bool { return slices.Contains(fields, name) }

// CheckJSON returns an error that names the first excessive quantity in an object or merge patch.
// Malformed JSON is left for the decoder to report.
func CheckJSON(data []byte) error {
	if !suspect(data) && !bytes.Contains(data, []byte(`\u`)) {
		return nil
	}
	if found := find(data); len(found) > 0 {
		return fmt.Errorf("%s: %.40q: %w", found[0].path, found[0].value, ErrExcessive)
	}
	return nil
}

// ClampJSON replaces the excessive quantities in an object that the server encoded. It
// does not modify data.
func ClampJSON(data []byte) []byte {
	if !suspect(data) {
		return data
	}
	var out []byte
	var copied int64
	for _, f := range find(data) {
		out = append(append(out, data[copied:f.start]...), ':')
		out, copied = strconv.AppendQuote(out, nearest(f.value)), f.end
	}
	return append(out, data[copied:]...)
}

// suspect is a fast check that reports whether a document may contain an excessive quantity. It
// returns false for most documents. It does not decode JSON escapes.
func suspect(data []byte) bool {
	named := slices.ContainsFunc(fields, func(name string) bool { return bytes.Contains(data, []byte(`"`+name+`"`)) })
	return named && Excessive(data)
}

// occurrence is an excessive quantity. Its offsets include the colon before the value.
type occurrence struct {
	path       *field.Path
	value      string
	start, end int64
}

// find returns the excessive quantities in a document. It reads tokens instead of building a map,
// because a key can be repeated. A map would keep only the key's last value, but the API's decoder
// parses every value.
func find(data []byte) []occurrence {
	if !json.Valid(data) { // Valid also limits the depth
		return nil
	}
	s := scanner{decoder: json.NewDecoder(bytes.NewReader(data))}
	s.decoder.UseNumber()
	s.value(nil, "", false)
	return s.found
}

// scanner walks valid JSON, for which Token cannot fail.
type scanner struct {
	decoder *json.Decoder
	found   []occurrence
}

// value consumes the next JSON value, which belongs to the named field. It checks quantities only
// below spec and status, because a label or annotation may also have a key such as "cpu".
func (s *scanner) value(path *field.Path, name string, checked bool) {
	start := s.decoder.InputOffset()
	token, _ := s.decoder.Token()
	switch token {
	case json.Delim('{'):
		for s.decoder.More() {
			token, _ = s.decoder.Token()
			key, _ := token.(string)
			s.value(path.Child(key), key, checked || key == "spec" || key == "status")
		}
		_, _ = s.decoder.Token()
	case json.Delim('['):
		for i := 0; s.decoder.More(); i++ {
			s.value(path.Index(i), "", checked)
		}
		_, _ = s.decoder.Token()
	default:
		if checked && isField(name) && Excessive(fmt.Sprint(token)) {
			s.found = append(s.found, occurrence{path, fmt.Sprint(token), start, s.decoder.InputOffset()})
		}
	}
}
