//go:build e2e

package contracts

import (
	"flag"
	"maps"
	"slices"
	"testing"

	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

// These are the additional accounts. Each is used by only one test.
const (
	withdrawn    = "bob"
	raced        = "carol"
	enumerated   = "frank"
	deletedThere = "grace"
	mine         = "dave"
	theirs       = "erin"
	foreign      = "heidi"
)

// TestCollectionEnds uses a separate account for each deletion propagation policy. The endings map
// contains those accounts, keyed by policy.
var endings = map[string]string{"background": "ivan", "foreground": "judy", "orphan": "oscar"}

var plane *harness.Plane

func TestMain(m *testing.M) {
	// These tests spend most of their time waiting, so many can run in parallel. A command-line
	// flag overrides this default.
	if err := flag.Set("test.parallel", "12"); err != nil {
		panic(err)
	}
	harness.Main(m, &plane, harness.Options{
		Controllers: 2,
		Accounts: append(slices.Collect(maps.Values(endings)),
			withdrawn, raced, mine, theirs, enumerated, deletedThere, foreign),
	})
}
