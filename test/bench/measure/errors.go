package measure

import "errors"

// ErrIncomplete means that a section lacks rows that the page expects. Either some benchmarks did not run, or a row
// was renamed or removed and the page must be edited to match.
var ErrIncomplete = errors.New("the results are incomplete")
