//go:build e2e

package qemu_test

import (
	"path/filepath"
	"testing"

	"k8s.io/apimachinery/pkg/api/resource"

	"socialweb.computer/infra-apiserver/internal/provider/machinehost"
	"socialweb.computer/infra-apiserver/internal/provider/qemu"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
	"socialweb.computer/infra-apiserver/internal/testutil/testmachine"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
	"socialweb.computer/infra-apiserver/pkg/provider/providertest"
)

// bin returns the path of a build output. The file comes from `make build` or `make
// bin/machine/initrd`.
func bin(t *testing.T, name string) string {
	t.Helper()
	path, err := filepath.Abs("../../../bin/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// workload returns a small workload that boots a real kernel.
func workload(t *testing.T) v1alpha1.Workload {
	t.Helper()
	return v1alpha1.Workload{Image: "file://" + bin(t, "machine"), Memory: new(resource.MustParse("192Mi")), Storage: new(resource.MustParse("64Mi"))}
}

// start creates a provider for the guests in dir. The guests stop when the provider is closed.
func start(t *testing.T, dir string, change ...func(*machinehost.Config)) *supervisor.Provider {
	t.Helper()
	c := machinehost.Config{
		Config:  supervisor.Config{Dir: dir, Agent: bin(t, "infra-guest"), StopGuestsOnExit: true},
		Program: bin(t, "infra-vm"), Limits: machinehost.DefaultLimits(), FirstUID: machinehost.DefaultFirstUID,
	}
	for _, f := range change {
		f(&c)
	}
	p, err := qemu.New(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := p.Close(); err != nil {
			t.Error(err)
		}
	})
	return p
}

func names(t *testing.T, pattern string) []string {
	t.Helper()
	out, err := filepath.Glob(pattern)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func TestContract(t *testing.T) { providertest.Run(t, harness) }

func TestPoolContract(t *testing.T) { providertest.RunPool(t, harness) }

// The crash tests are skipped, because package supervisor runs them on the same code.
func TestKeepContract(t *testing.T) {
	providertest.RunKeep(t, func(t *testing.T) providertest.Harness {
		h := harness(t)
		h.Interrupt = nil
		return h
	})
}

func harness(t *testing.T) providertest.Harness {
	t.Helper()
	dir := t.TempDir()
	return testmachine.Harness(t, dir, workload(t), func(step func(string)) provider.Provider {
		return start(t, dir, func(c *machinehost.Config) { c.Step = step })
	})
}
