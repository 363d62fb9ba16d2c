//go:build e2e

package outage

import (
	"testing"

	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

var plane *harness.Plane

func TestMain(m *testing.M) {
	// Enable profiling. Before the harness measures memory, it forces a garbage collection by
	// requesting a heap profile.
	harness.Main(m, &plane, harness.Options{
		APIServerFlags: []string{"--profiling=true"},
		// Once discovery has lost the owner's kind, the garbage collector logs a failed lookup only at this level.
		ControllerManagerFlags: []string{"--vmodule=garbagecollector=5"},
	})
}
