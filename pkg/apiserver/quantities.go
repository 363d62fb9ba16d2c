package apiserver

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"

	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"sigs.k8s.io/yaml"

	"socialweb.computer/infra-apiserver/pkg/registry/quantity"
)

// hasQuantities finds the bodies that are worth to be parsed.
var hasQuantities = regexp.MustCompile(`\b(cpu|memory|storage)["']?\s*:`)

// mayHaveQuantities spares most bodies hasQuantities, which takes as long as to decode one.
func mayHaveQuantities(body []byte) bool {
	return bytes.Contains(body, []byte("cpu")) || bytes.Contains(body, []byte("memory")) || bytes.Contains(body, []byte("storage"))
}

// hasThem finds the fields whose cpu, memory and storage are quantities.
var hasThem = regexp.MustCompile(`\.(resources|capacity|largestGuest|workloads\[\d+\])$`)

// canonicalQuantities writes the quantities of a body as the server stores them. Who applies
// `cpu: 1000m` would else be at odds with whoever owns the same, which is stored as 1. The
// error names what is none: a decoder doesn't say where it was.
func canonicalQuantities(body []byte) ([]byte, error) {
	// Applies and strategic merge patches reach the typed object without a serializer.
	if err := checkQuantities(body); err != nil {
		return nil, err
	}
	if !mayHaveQuantities(body) || !hasQuantities.Match(body) {
		return body, nil
	}
	var o map[string]any
	if err := yaml.Unmarshal(body, &o); err != nil {
		return body, nil //nolint:nilerr // as it is: the decoder says what is wrong with it
	}
	changed, err := canonicalize(o["spec"], field.NewPath("spec"))
	if err != nil || !changed {
		return body, err
	}
	out, err := json.Marshal(o)
	if err != nil {
		return body, nil //nolint:nilerr // it was just read
	}
	return out, nil
}

// canonicalize the quantities in place, and tell whether any was written otherwise.
func canonicalize(v any, at *field.Path) (changed bool, err error) {
	switch v := v.(type) {
	case []any:
		for i, e := range v {
			inner, err := canonicalize(e, at.Index(i))
			if err != nil {
				return false, err
			}
			changed = changed || inner
		}
	case map[string]any:
		for key, e := range v {
			if key != "cpu" && key != "memory" && key != "storage" || e == nil {
				inner, err := canonicalize(e, at.Child(key))
				if err != nil {
					return false, err
				}
				changed = changed || inner
				continue
			}
			text, err := json.Marshal(e)
			if err != nil {
				return false, err
			}
			if quantity.Excessive(string(text)) { // YAML and JSON can read one body differently
				return false, fmt.Errorf("%s: %w", at.Child(key), quantity.ErrExcessive)
			}
			var q resource.Quantity
			if err := q.UnmarshalJSON(text); err != nil && !hasThem.MatchString(at.String()) {
				continue
			} else if err != nil {
				return false, fmt.Errorf("%s: %s isn't a quantity: use a value such as 2, 500m, 4Gi or 4G", at.Child(key), text)
			}
			if q.String() != e {
				v[key], changed = q.String(), true
			}
		}
	}
	return changed, nil
}
