package supervisor

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testport"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// world is a test directory that stores guests. A test can start several providers on it, one after
// another.
type world struct {
	testing.TB
	dir, agent string
	ports      [2]int
}

func newWorld(t testing.TB) world {
	t.Helper()
	w := world{t, t.TempDir(), testguest.Program(t), testport.Range(t)}
	t.Cleanup(func() { // Kill any guests that the test left running.
		for _, p := range w.processes() {
			if err := p.end(0); err != nil {
				t.Error(err)
			}
		}
	})
	return w
}

// NewSandbox is set to local.NewKind in sandbox_test.go.
var NewSandbox func(agent string, tenants ...string) Kind

// provider returns a new provider. The test must close it.
func (w world) provider(change ...func(*Config)) *Provider {
	w.Helper()
	c := Config{Dir: w.dir, Agent: w.agent, Ports: w.ports}
	for _, f := range change {
		f(&c)
	}
	p, err := New(NewSandbox(c.Agent, ref.Tenant, "did:web:b.example.com"), c)
	if err != nil {
		w.Fatal(err)
	}
	return p
}

func (w world) close(p *Provider) {
	w.Helper()
	if err := p.Close(); err != nil {
		w.Error(err)
	}
}

func stopping(c *Config) { c.StopGuestsOnExit = true }

// processes returns the running processes of the world's guests.
func (w world) processes() []process {
	w.Helper()
	dirs, err := filepath.Glob(filepath.Join(w.dir, "deployments", "*", "*", "guests", "*"))
	if err != nil {
		w.Fatal(err)
	}
	var out []process
	for _, dir := range dirs {
		if p := find(dir); p != nil {
			out = append(out, *p)
		}
	}
	return out
}

// files returns the names of the entries in a subdirectory of the world.
func (w world) files(below string) []string {
	w.Helper()
	entries, err := os.ReadDir(filepath.Join(w.dir, below))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		w.Fatal(err)
	}
	var out []string
	for _, e := range entries {
		out = append(out, e.Name())
	}
	return out
}

var ref = provider.Ref{Workspace: "default", Name: "web", Tenant: "did:web:a.example.com", Identity: "web"}

func deployment(change ...func(*v1alpha1.ManagedDeploymentSpec)) *provider.Deployment {
	spec := &v1alpha1.ManagedDeploymentSpec{Identity: "web", Workloads: []v1alpha1.Workload{{Name: "main"}}}
	for _, f := range change {
		f(spec)
	}
	return &provider.Deployment{Ref: ref, Generation: 1, Spec: spec}
}

func apply(t testing.TB, p *Provider, d *provider.Deployment, token int64) error {
	t.Helper()
	plan, err := p.Plan(d)
	if err != nil {
		t.Fatal(err)
	}
	return p.Apply(t.Context(), d, plan, token)
}

func (w world) observe(p *Provider) *provider.Observed {
	w.Helper()
	o, err := p.Observe(w.Context(), ref)
	if err != nil {
		w.Fatal(err)
	}
	return o
}

// await waits until the first guest reaches the given phase.
func (w world) await(p *Provider, phase v1alpha1.GuestPhase) provider.Guest {
	w.Helper()
	var g provider.Guest
	testwait.Until(w, string(phase), func() error {
		o := w.observe(p)
		if len(o.Guests) == 0 || o.Guests[0].Phase != phase {
			return fmt.Errorf("the guests are %+v, want phase %s; log: %s", o.Guests, phase, w.log())
		}
		g = o.Guests[0]
		return nil
	})
	return g
}

func (w world) log() string {
	logs, _ := filepath.Glob(filepath.Join(w.dir, "deployments", "*", "*", "guests", "*.log"))
	var out strings.Builder
	for _, path := range logs {
		content, err := os.ReadFile(path)
		fmt.Fprintln(&out, string(content), err)
	}
	return out.String()
}
