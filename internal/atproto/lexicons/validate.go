package lexicons

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/bluesky-social/indigo/atproto/lexicon"

	schemas "socialweb.computer/infra-apiserver/lexicons"
)

// ErrInvalid means that a record does not match its lexicon. Every error of [ValidateAs] wraps it.
var ErrInvalid = errors.New("record does not match its lexicon")

// InvalidError identifies the field at which a record violates its lexicon. It wraps [ErrInvalid].
type InvalidError struct {
	// NSID is the lexicon that was applied. It is empty if the record has no $type.
	NSID string
	// Field is the path of the offending field, for example
	// "contracts[2].bidderDids[0]".
	Field string
	// Reason is the validator's error message for the value.
	Reason string
}

// Error returns a message with the lexicon, the field and the reason.
func (e *InvalidError) Error() string {
	if e.NSID == "" {
		return fmt.Sprintf("%v: field %s: %s", ErrInvalid, e.Field, e.Reason)
	}
	return fmt.Sprintf("%v %s: field %s: %s", ErrInvalid, e.NSID, e.Field, e.Reason)
}

// Unwrap returns [ErrInvalid].
func (e *InvalidError) Unwrap() error { return ErrInvalid }

// catalog loads the embedded lexicons once. This package's tests validate them, so loading does not
// fail in production.
var catalog = sync.OnceValues(func() (*lexicon.BaseCatalog, error) {
	cat := lexicon.NewBaseCatalog()
	if err := cat.LoadEmbedFS(schemas.FS); err != nil {
		return nil, fmt.Errorf("embedded lexicons: %w", err)
	}
	return cat, nil
})

// Known reports whether the project has a lexicon for the collection.
func Known(nsid string) bool {
	return slices.Contains(schemas.Records(), nsid)
}

// ValidateAs checks a record against the lexicon of the collection nsid. The record must use the
// types of indigo's package atdata, in which integers are int64. The fields are checked in a fixed
// order, and the first invalid field is reported as an [*InvalidError].
func ValidateAs(nsid string, record map[string]any) error {
	if record["$type"] != nsid {
		return &InvalidError{NSID: nsid, Field: "$type", Reason: fmt.Sprintf("must be %q, not %q", nsid, fmt.Sprint(record["$type"]))}
	}
	if !Known(nsid) {
		return &InvalidError{NSID: nsid, Field: "$type", Reason: "unknown lexicon: must be one of " + strings.Join(schemas.Records(), ", ")}
	}
	cat, err := catalog()
	if err != nil {
		return err
	}
	err = lexicon.ValidateRecord(cat, record, nsid, 0)
	if err == nil {
		return nil
	}
	field, reason := locate(cat, nsid, record)
	if reason == nil {
		// locate did not find the invalid field, so use the validator's own message.
		field, reason = "(record)", err
	}
	return &InvalidError{NSID: nsid, Field: field, Reason: reason.Error()}
}
