package measure

import "errors"

// ErrIncomplete means that the page expects rows that are missing from a section. Perhaps some
// benchmarks did not run. Otherwise a row was renamed or removed, and the page must be edited to
// match.
var ErrIncomplete = errors.New("the results are incomplete")
