package atproto

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

// Kind must return a unique name for each sentinel error, even if the error is wrapped. The name
// must never contain text from the PDS's response.
func TestKindOfErrors(t *testing.T) {
	seen := map[string]bool{}
	for _, k := range kinds {
		err := fmt.Errorf("putRecord: %w: %w", k.err, errors.New("the record said hello"))
		got := Kind(err)
		if got != k.name || seen[got] || strings.Contains(got, " ") {
			t.Errorf("Kind(%v) = %q, want the unique name %q", err, got, k.name)
		}
		seen[got] = true
	}
	if got := Kind(&RateLimitError{Host: "h"}); got != "RateLimited" {
		t.Errorf("Kind of a rate limit = %q, want RateLimited", got)
	}
	if got := Kind(&XRPCError{Message: "hello", kind: ErrInvalidSwap}); got != "InvalidSwap" {
		t.Errorf("Kind of a failed swap = %q, want InvalidSwap", got)
	}
	if got := Kind(errors.New("hello")); got != "Error" {
		t.Errorf("Kind of another error = %q, want Error", got)
	}
	if got := Kind(nil); got != "" {
		t.Errorf("Kind(nil) = %q, want an empty string", got)
	}
}
