//go:build soak

package soak

import (
	"flag"
	"fmt"
	"testing"
	"time"

	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

var plane *harness.Plane

// These flags set the duration and size of each test.
var (
	quiet    = flag.Duration("quiet", 6*time.Minute, "how long nobody writes before a quota has to become usable")
	load     = flag.Duration("load", 7*time.Minute, "how long 100 writes a second go to 1,000 watches: three times the length of the watch cache's history")
	watches  = flag.Int("watches", 1000, "how many watches there are under load, and how many are opened and closed")
	idle     = flag.Duration("idle", 2*time.Hour, "how long memory is measured on an idle server")
	interval = flag.Duration("interval", time.Minute, "how often memory is measured")
)

func TestMain(m *testing.M) {
	// Enable profiling. Before the harness measures memory, it forces a garbage collection by
	// requesting a heap profile.
	harness.Main(m, &plane, harness.Options{APIServerFlags: []string{"--profiling=true"}})
}

// row logs one row of the results table.
func row(t *testing.T, what, format string, args ...any) {
	t.Helper()
	t.Logf("| %-44s | %s |", what, fmt.Sprintf(format, args...))
}
