//go:build e2e

package outage

import (
	"testing"

	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

var plane *harness.Plane

func TestMain(m *testing.M) {
	// The harness requests a heap profile to force a garbage collection before it measures memory.
	harness.Main(m, &plane, harness.Options{APIServerFlags: []string{"--profiling=true"}})
}
