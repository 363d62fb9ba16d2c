package simulation

import (
	"flag"
	"os"
	"testing"
)

// What the model test does where nobody says otherwise: some seconds of it. For more:
// go test ./test/simulation -run TestModel -rapid.checks=20000 -rapid.seed=0
var modelEffort = map[string]string{"rapid.checks": "250", "rapid.steps": "60", "rapid.seed": "1"}

func TestMain(m *testing.M) {
	for name, value := range modelEffort {
		if err := flag.Set(name, value); err != nil {
			panic(err)
		}
	}
	flag.Parse() // what the command line says comes after, and counts
	os.Exit(m.Run())
}
