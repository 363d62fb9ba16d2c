//go:build e2e

package guests

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/provider/local"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
	"socialweb.computer/infra-apiserver/internal/testutil/testport"
	hostingv1alpha1 "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

// installations holds the two installations. They are created the first time that a test calls
// install.
var installations struct {
	sync.Once
	ready               bool
	requester, provider *harness.Controller
	// gateway and health are the addresses of the requester's gateway and probes.
	gateway, health string
}

// install returns once both installations are running and the offer is published.
func install(t *testing.T) {
	t.Helper()
	installations.Do(func() {
		as := commands(t)
		plane.NewRepo(t, "provider", plane.Account(t, bidderAccount), plane.AtPeer(t))
		market := []string{"--plc-url=" + plane.PDS.PLCURL, "--allow-private-pds"} // Every service is on loopback.
		as("Ask for compute", 2)
		var err error
		installations.health, err = testport.Free()
		require.NoError(t, err)
		installations.gateway, err = testport.Free()
		require.NoError(t, errors.Join(err, os.Mkdir(backupDir(), 0o700)))
		installations.requester = plane.NewController("requester", plane.AccountKubeconfig(t, harness.ControllerAccount), append(market,
			"--controllers=deployments,requester", "--bidders="+plane.Account(t, bidderAccount).DID, "--allow-private-guests",
			"--gateway-listen="+installations.gateway, "--health-address="+installations.health, "--backup-dir="+backupDir())...)
		as("Offer compute", 2)
		installations.provider = plane.NewController("provider", filepath.Join(plane.Dir(), "provider.kubeconfig"), append(market,
			"--leader-elect-resource-namespace=infra-hosting", "--controllers=bidder,hosting",
			"--local-guests-dir="+guestsDir(), "--local-guests-for="+plane.Account(t, requesterAccount).DID)...)
		offer(t)
		installations.ready = true
	})
	if !installations.ready {
		t.Fatal("the installations failed to start: see the first failed test")
	}
}

func guestsDir() string { return filepath.Join(plane.Dir(), "guests") }

func backupDir() string { return filepath.Join(plane.Dir(), "backups") }

// commands returns a function that runs commands from docs/cluster-setup.md exactly as they are written.
// The function takes the name of a section and a number n, and runs that section's first n command
// blocks.
func commands(t *testing.T) func(section string, blocks int) {
	t.Helper()
	doc, err := os.ReadFile("../../../docs/cluster-setup.md")
	if err != nil {
		t.Fatal(err)
	}
	blocks := regexp.MustCompile("(?s)\n```\n(kubectl .*?)```\n")
	return func(section string, want int) {
		t.Helper()
		_, text, _ := strings.Cut(string(doc), "\n## "+section+"\n")
		text, _, _ = strings.Cut(text, "\n## ")
		found := blocks.FindAllStringSubmatch(text, -1)
		if len(found) < want {
			t.Fatalf("%q has %d blocks of commands, want %d", section, len(found), want)
		}
		for _, b := range found[:want] {
			plane.ShellIn(t, plane.Dir(), b[1])
		}
	}
}

// offer creates a ComputeOffer for the requester's account, as docs/cluster-setup.md describes.
func offer(t *testing.T) {
	t.Helper()
	plane.Kubectl(t).RunIn(t, `apiVersion: hosting.socialweb.computer/v1alpha1
kind: ComputeOffer
metadata: {name: local}
spec:
  repoRef: {name: provider}
  provider: local
  images: [{name: this-machine}]
  guestsPerRequester: 100
  requesters: ["`+plane.Account(t, requesterAccount).DID+`"]
`, "apply", "-f", "-")
	plane.Kubectl(t).Run(t, "wait", "--for=condition="+hostingv1alpha1.ConditionReady, "computeoffer/local", "--timeout=3m")
}

// endGuests stops any guests that failed tests left behind, because guests outlive their
// controller.
func endGuests(p *harness.Plane) error {
	here, err := local.New(supervisor.Config{Dir: filepath.Join(p.Dir(), "guests"), Agent: "infra-guest", StopGuestsOnExit: true})
	if err != nil {
		return err
	}
	return here.Close()
}
