package supervisor

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/pkg/provider"
	"socialweb.computer/infra-apiserver/pkg/provider/providertest"
)

func TestContract(t *testing.T) { providertest.Run(t, harness) }

func TestKeepContract(t *testing.T) {
	t.Parallel()
	providertest.RunKeep(t, func(t *testing.T) providertest.Harness {
		if strings.Contains(t.Name(), "pooled") {
			return poolHarness(t)
		}
		return harness(t)
	})
}

func harness(t *testing.T) providertest.Harness {
	t.Helper()
	w := newWorld(t)
	return providertest.Harness{
		Provider: func() provider.Provider {
			p := w.provider()
			t.Cleanup(func() { w.close(p) })
			return p
		},
		Stop: func(r provider.Ref, guest string) {
			p := find(filepath.Join(w.dir, "deployments", r.Workspace, r.Identity, "guests", guest))
			if err := p.end(0); err != nil {
				t.Error(err)
			}
		},
		Disks: func() []string { return testguest.Disks(t, w.dir) },
		Inventory: func() (guests, others []string) {
			for _, p := range w.processes() {
				guests = append(guests, fmt.Sprint(p.PID))
			}
			return guests, w.files("ports")
		},
		Interrupt: func(steps int, call func(provider.Provider) error) bool {
			step, run := providertest.CrashAfter(steps)
			p := w.provider(func(c *Config) { c.Step = step })
			defer w.close(p)
			crashed, err := run(func() error { return call(p) })
			if err != nil {
				t.Error(err)
			}
			return crashed
		},
	}
}
