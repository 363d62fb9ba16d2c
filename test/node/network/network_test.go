//go:build e2e

package network

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/api/resource"

	"socialweb.computer/infra-apiserver/internal/provider/machinehost"
	"socialweb.computer/infra-apiserver/internal/provider/qemu"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
	"socialweb.computer/infra-apiserver/internal/testutil/testkubectl"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
	"socialweb.computer/infra-apiserver/pkg/provider/providertest"
)

// TestMachines checks the network isolation of the qemu provider's guests. The kubernetes provider
// has the same test in its own package.
func TestMachines(t *testing.T) {
	root, err := testkubectl.ModuleRoot()
	if err != nil {
		t.Fatal(err)
	}
	bin := filepath.Join(root, "bin")
	internet := strings.Fields(os.Getenv("NODE_INTERNET"))
	c := machinehost.Config{Config: supervisor.Config{Dir: t.TempDir(), Agent: filepath.Join(bin, "infra-guest"), StopGuestsOnExit: true}, Program: filepath.Join(bin, "infra-vm")}
	c.Address = os.Getenv("NODE_ADDRESS")
	for _, address := range internet { // the simulated internet uses a documentation address, which is not public
		c.Reach = append(c.Reach, netip.PrefixFrom(netip.MustParseAddrPort(address).Addr(), 32))
	}
	p, err := qemu.New(c)
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close() //nolint:errcheck // the guests end with the node
	providertest.RunNetwork(t, providertest.Harness{
		OpenEndpoints: true,
		Provider:      func() provider.Provider { return p },
		Workload:      v1alpha1.Workload{Image: "file://" + filepath.Join(bin, "machine"), Memory: new(resource.MustParse("192Mi")), Storage: new(resource.MustParse("64Mi"))},
	}, internet, strings.Fields(os.Getenv("NODE_CLOSED")))
}
