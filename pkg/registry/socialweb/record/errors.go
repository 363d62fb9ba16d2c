package record

import (
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"socialweb.computer/infra-apiserver/internal/atproto/recordmap"
	"socialweb.computer/infra-apiserver/internal/util/fieldpath"
	"socialweb.computer/infra-apiserver/internal/util/printable"
)

// These constants limit the error message for an invalid record, which is stored in a condition.
const (
	// maxFaults is the number of errors that are listed. Further errors are only counted.
	maxFaults = 5
	// maxFault is the maximum length of one error, in bytes.
	maxFault = 400
)

// mergeFaults combines a record's type errors with its API validation errors, and sorts them by
// field path. If a field has a type error, the validation errors for that field and its descendants
// are dropped. They would be misleading, because the field was decoded as empty.
func mergeFaults(shape, rules field.ErrorList) field.ErrorList {
	out := slices.Clone(shape)
	for _, e := range rules {
		if !slices.ContainsFunc(shape, func(s *field.Error) bool { return covers(s.Field, e.Field) }) {
			out = append(out, e)
		}
	}
	slices.SortStableFunc(out, func(a, b *field.Error) int { return fieldpath.Compare(a.Field, b.Field) })
	return out
}

// covers reports whether the second path equals the first path or is one of its descendants.
func covers(field, path string) bool {
	rest, ok := strings.CutPrefix(path, field)
	return ok && (rest == "" || rest[0] == '.' || rest[0] == '[')
}

// invalid returns an error that lists the first few faults with their fields, and counts the rest.
func invalid(faults field.ErrorList) error {
	body := func(e *field.Error) string { return printable.Truncate(e.ErrorBody(), maxFault) }
	messages := []string{body(faults[0])}
	for _, e := range faults[1:min(len(faults), maxFaults)] {
		messages = append(messages, e.Field+": "+body(e))
	}
	if more := len(faults) - maxFaults; more > 0 {
		messages = append(messages, fmt.Sprintf("and %d more", more))
	}
	return &recordmap.InvalidRecordError{Field: faults[0].Field, Reason: printable.Line(strings.Join(messages, "; "))}
}
