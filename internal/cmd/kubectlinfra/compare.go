package kubectlinfra

import (
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/install"
	"socialweb.computer/infra-apiserver/pkg/registry/socialweb/record"
)

// These marks start each row of a comparison.
const (
	same      = " "
	differs   = "!"
	undefined = "+"
)

// row compares one field of a record with the object. A value is empty if that side lacks the
// field.
type row struct{ mark, path, record, object string }

// scheme converts objects to the internal types that the record mapper requires.
var scheme = func() *runtime.Scheme {
	s := runtime.NewScheme()
	install.Install(s)
	return s
}()

// compare compares the record at the PDS with the record that the server would write for the
// object.
func (p *pair) compare() ([]row, error) {
	mapper := record.Infra()
	if p.Kind == client.EphemeralInfras {
		mapper = record.EphemeralInfra()
	}
	obj := mapper.New()
	if err := scheme.Convert(p.Object, obj, nil); err != nil {
		return nil, fmt.Errorf("%s: %w", p.Describe(), err)
	}
	defined, err := mapper.Encode(obj, nil)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", p.Describe(), err)
	}
	full := defined
	// Decode returns the fields that the kind does not define, which the server preserves. If the
	// record is invalid, no field is treated as preserved, so every extra field is a difference.
	if rest, err := mapper.Decode(p.record.Value, mapper.New()); err == nil {
		if full, err = mapper.Encode(obj, rest); err != nil {
			return nil, fmt.Errorf("%s: %w", p.Describe(), err)
		}
	}
	inRecord, err := flatten(p.record.Value)
	if err != nil {
		return nil, err
	}
	inObject, err := flatten(full)
	if err != nil {
		return nil, err
	}
	inKind, err := flatten(defined)
	if err != nil {
		return nil, err
	}
	return rowsOf(inRecord, inObject, sets.KeySet(inKind)), nil
}

// rowsOf returns a sorted row for each field in the record or the object. known contains the paths
// that the object itself defines, as opposed to the extra fields that the server preserves.
func rowsOf(inRecord, inObject map[string]string, known sets.Set[string]) []row {
	paths := sets.KeySet(inRecord).Union(sets.KeySet(inObject)).UnsortedList()
	slices.SortFunc(paths, comparePaths)
	rows := make([]row, len(paths))
	for i, path := range paths {
		r := row{same, path, inRecord[path], inObject[path]}
		switch {
		case r.record != r.object:
			r.mark = differs
		case !known.Has(path):
			r.mark, r.object = undefined, ""
		}
		rows[i] = r
	}
	return rows
}
