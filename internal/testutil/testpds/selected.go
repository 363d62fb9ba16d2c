package testpds

import (
	"os"
	"testing"
)

// EmbeddedOnly reports whether the environment has TEST_PDS=embedded, as in `make test` and the gate.
// The reference PDS takes seconds of CPU time to start, so only `make test-integration` repeats their tests on it.
func EmbeddedOnly() bool { return os.Getenv("TEST_PDS") == "embedded" }

// SkipIfEmbeddedOnly skips a test of the reference PDS that `make test-integration` runs.
func SkipIfEmbeddedOnly(t testing.TB) {
	t.Helper()
	if EmbeddedOnly() {
		t.Skip("TEST_PDS=embedded excludes the reference PDS. To run this test, use make test-integration.")
	}
}
