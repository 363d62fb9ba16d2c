//go:build e2e

package guests

import (
	"flag"
	"testing"

	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

// The requester's account owns the default repository. The bidder's account is on another PDS.
const (
	requesterAccount = "alice"
	bidderAccount    = "bob"
)

var plane *harness.Plane

func TestMain(m *testing.M) {
	// These tests spend most of their time waiting, so many can run in parallel. A command-line
	// flag overrides this default.
	if err := flag.Set("test.parallel", "12"); err != nil {
		panic(err)
	}
	harness.Main(m, &plane, harness.Options{
		Peers: []string{bidderAccount}, Hosting: true,
		// This controller creates the token for the provider's kubeconfig.
		ControllerManagerFlags: []string{"--controllers=serviceaccount-token-controller"},
		AtEnd:                  endGuests,
	})
}
