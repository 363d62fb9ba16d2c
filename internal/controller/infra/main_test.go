package infra

import (
	"flag"
	"os"
	"testing"
)

// modelEffort contains the default rapid flags of the model test. With these values the test takes
// about a second.
var modelEffort = map[string]string{"rapid.checks": "600", "rapid.steps": "60"}

func TestMain(m *testing.M) {
	for name, value := range modelEffort {
		if err := flag.Set(name, value); err != nil {
			panic(err)
		}
	}
	flag.Parse() // Flags on the command line override the defaults.
	os.Exit(m.Run())
}
