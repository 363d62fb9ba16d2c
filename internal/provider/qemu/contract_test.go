//go:build e2e

package qemu_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"k8s.io/apimachinery/pkg/api/resource"

	"socialweb.computer/infra-apiserver/internal/provider/qemu"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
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
func start(t *testing.T, dir string, change ...func(*qemu.Config)) *supervisor.Provider {
	t.Helper()
	c := qemu.Config{
		Config:  supervisor.Config{Dir: dir, Agent: bin(t, "infra-guest"), StopGuestsOnExit: true},
		Program: bin(t, "infra-vm"), Limits: qemu.DefaultLimits(), FirstUID: qemu.DefaultFirstUID,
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

// machines returns the /proc path of each infra-vm process whose guest is stored in dir.
func machines(t *testing.T, dir string) []string {
	t.Helper()
	var out []string
	for _, path := range names(t, "/proc/[0-9]*/cmdline") {
		line, err := os.ReadFile(path) // The process may have exited.
		if err == nil && strings.HasPrefix(string(line), bin(t, "infra-vm")) && strings.Contains(string(line), dir) {
			out = append(out, path)
		}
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
	return providertest.Harness{
		Workload: workload(t),
		Provider: func() provider.Provider { return start(t, dir) },
		Disks:    func() []string { return testguest.Disks(t, dir) },
		Inventory: func() (guests, others []string) {
			return machines(t, dir), names(t, filepath.Join(dir, "ports", "*"))
		},
		Interrupt: func(steps int, call func(provider.Provider) error) bool {
			step, run := providertest.CrashAfter(steps)
			p := start(t, dir, func(c *qemu.Config) { c.Step = func(name string) { step(name) } })
			crashed, err := run(func() error { return call(p) })
			step = func(string) {} // Close must not crash.
			if err != nil {
				t.Error(err)
			}
			return crashed
		},
		Stop: func(r provider.Ref, guest string) {
			data, err := os.ReadFile(filepath.Join(dir, "deployments", r.Workspace, r.Identity, "guests", guest+".json"))
			if err != nil {
				t.Fatal(err)
			}
			var record struct{ Process struct{ PID int } }
			if err := json.Unmarshal(data, &record); err != nil {
				t.Fatal(err)
			}
			if err := syscall.Kill(record.Process.PID, syscall.SIGKILL); err != nil {
				t.Error(err)
			}
		},
	}
}
