package simulation

import (
	"flag"
	"os"
	"testing"
)

// modelEffort contains the default flags of TestModel. With these flags, the test takes a few
// seconds. `make simulation` runs the same schedules and many more. To run even more:
//
//	go test ./test/simulation -run TestModel -rapid.checks=20000 -rapid.seed=0
var modelEffort = map[string]string{"rapid.checks": "100", "rapid.steps": "60", "rapid.seed": "1"}

func TestMain(m *testing.M) {
	for name, value := range modelEffort {
		if err := flag.Set(name, value); err != nil {
			panic(err)
		}
	}
	flag.Parse() // The command line overrides the defaults.
	os.Exit(m.Run())
}
