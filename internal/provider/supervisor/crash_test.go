package supervisor

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider/providertest"
)

// crashAt runs a provider call, and simulates a crash when the call has first completed the named
// step.
func (w world) crashAt(name string, call func(*Provider) error) {
	w.Helper()
	crash, run := providertest.CrashAfter(0)
	p := w.provider(func(c *Config) {
		c.Step = func(step string) {
			if step == name {
				crash(step)
			}
		}
	})
	defer w.close(p)
	if crashed, err := run(func() error { return call(p) }); !crashed {
		w.Fatalf("the call returned %v before step %q", err, name)
	}
}

func TestCrashDoesNotLeaveGuestRunningWithRevokedKey(t *testing.T) {
	w := newWorld(t)
	p := w.provider(stopping)
	defer w.close(p)
	withKey := deployment(func(s *v1alpha1.ManagedDeploymentSpec) { s.SSHAuthorizedKeys = []string{"ssh-ed25519 AAAA"} })
	if err := apply(t, p, withKey, 1); err != nil {
		t.Fatal(err)
	}
	before := w.processes()
	w.crashAt("seed", func(p *Provider) error { return apply(t, p, deployment(), 2) })
	if err := apply(t, p, deployment(), 3); err != nil {
		t.Fatal(err)
	}
	if now := w.processes(); len(now) != 1 || now[0] == before[0] {
		t.Errorf("the processes are %v, want one that replaces %v", now, before)
	}
}

func TestResumedDeletionKeepsPortOfAnotherGuest(t *testing.T) {
	w := newWorld(t)
	p := w.provider(stopping)
	defer w.close(p)
	if err := apply(t, p, deployment(), 1); err != nil {
		t.Fatal(err)
	}
	ports := w.files("ports")
	w.crashAt("port", func(p *Provider) error { return p.Delete(t.Context(), ref, 2) })
	other := filepath.Join(w.dir, "deployments", "default", "web2", "guests", "main-0")
	if err := os.Symlink(other, filepath.Join(w.dir, "ports", ports[0])); err != nil {
		t.Fatal(err)
	}
	if err := p.Delete(t.Context(), ref, 3); err != nil {
		t.Fatal(err)
	}
	if now := w.files("ports"); !slices.Equal(now, ports) {
		t.Errorf("the claimed ports are %v, want the other guest's %v", now, ports)
	}
}

func TestDeletionFreesPortThatWasNeverRecorded(t *testing.T) {
	w := newWorld(t)
	w.crashAt("port", func(p *Provider) error { return apply(t, p, deployment(), 1) })
	p := w.provider(stopping)
	defer w.close(p)
	if err := p.Delete(t.Context(), ref, 2); err != nil {
		t.Fatal(err)
	}
	if ports := w.files("ports"); len(ports) > 0 {
		t.Errorf("ports %v are still claimed", ports)
	}
}
