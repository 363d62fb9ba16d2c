package supervisor

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	clocktesting "k8s.io/utils/clock/testing"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// Guests outlive a provider that doesn't stop them, and the next one takes them over. Those
// that were stopped with it are started again, as they were.
func TestGuestsOfTheNextProvider(t *testing.T) {
	w := newWorld(t)
	first := w.provider()
	if err := apply(t, first, deployment(), 1); err != nil {
		t.Fatal(err)
	}
	was := w.await(first, v1alpha1.GuestRunning)
	running := w.processes()
	w.close(first)

	second := w.provider(stopping)
	if is := w.observe(second); !reflect.DeepEqual(is.Guests, []provider.Guest{was}) {
		t.Errorf("taken over: %+v, was %+v", is.Guests, was)
	}
	if now := w.processes(); !reflect.DeepEqual(now, running) {
		t.Errorf("processes %v, before %v", now, running)
	}
	w.close(second)
	if left := w.processes(); len(left) > 0 {
		t.Errorf("not stopped: %v", left)
	}

	third := w.provider(stopping)
	defer w.close(third)
	down := w.observe(third).Guests[0]
	if !down.Down || down.Phase != v1alpha1.GuestLost || !down.NotBefore.IsZero() {
		t.Errorf("stopped: %+v", down)
	}
	if err := apply(t, third, deployment(), 2); err != nil {
		t.Fatal(err)
	}
	if is := w.await(third, v1alpha1.GuestRunning); !reflect.DeepEqual(is, was) {
		t.Errorf("started again: %+v, was %+v", is, was)
	}
}

// What comes with a lower token, or for somebody else, changes nothing.
func TestWhoIsRefused(t *testing.T) {
	w := newWorld(t)
	p := w.provider(stopping)
	defer w.close(p)
	if err := apply(t, p, deployment(), 5); err != nil {
		t.Fatal(err)
	}
	running := w.processes()
	if err := apply(t, p, deployment(func(s *v1alpha1.ManagedDeploymentSpec) { s.Workloads[0].Replicas = ptr.To[int32](3) }), 4); !errors.Is(err, provider.ErrStaleToken) {
		t.Errorf("a lower token applies: %v", err)
	}
	if err := p.Delete(t.Context(), ref, 4); !errors.Is(err, provider.ErrStaleToken) {
		t.Errorf("a lower token deletes: %v", err)
	}
	others := deployment()
	others.Name = "other"
	if code, _ := provider.CodeOf(apply(t, p, others, 9)); code != provider.CodeIdentityTaken {
		t.Errorf("another deployment applies: %s", code)
	}
	if err := p.Delete(t.Context(), others.Ref, 9); err == nil {
		t.Error("another deployment deletes")
	}
	if l := w.observe(p).Ledger; l.Token != 5 || !reflect.DeepEqual(w.processes(), running) {
		t.Errorf("ledger %+v, processes %v, before %v", l, w.processes(), running)
	}
	away := deployment()
	away.Identity = "../web"
	if err := apply(t, p, away, 1); err == nil {
		t.Error("an identity leads out of the directory")
	}
}

// Guests follow the plan; those that stay keep running, unless others may log in to them.
func TestPlansChange(t *testing.T) {
	w := newWorld(t)
	p := w.provider(stopping)
	defer w.close(p)
	replicas := func(n int32) func(*v1alpha1.ManagedDeploymentSpec) {
		return func(s *v1alpha1.ManagedDeploymentSpec) { s.Workloads[0].Replicas = &n }
	}
	for token, n := range []int32{1, 3, 2} {
		before := w.processes()
		if err := apply(t, p, deployment(replicas(n)), int64(token+1)); err != nil {
			t.Fatal(err)
		}
		now := w.processes()
		if len(now) != int(n) || len(w.files("ports")) != int(n) {
			t.Errorf("%d replicas: processes %v, ports %v", n, now, w.files("ports"))
		}
		if len(before) > 0 && now[0] != before[0] {
			t.Errorf("%d replicas: the first was started again", n)
		}
	}
	before := w.processes()
	keys := func(s *v1alpha1.ManagedDeploymentSpec) { s.SSHAuthorizedKeys = []string{"ssh-ed25519 AAAA"} }
	if err := apply(t, p, deployment(replicas(2), keys), 4); err != nil {
		t.Fatal(err)
	}
	if now := w.processes(); len(now) != 2 || now[0] == before[0] {
		t.Errorf("other keys: processes %v, before %v", now, before)
	}
}

// A disk that is lost isn't made anew.
func TestALostDisk(t *testing.T) {
	w := newWorld(t)
	p := w.provider()
	defer w.close(p)
	if err := apply(t, p, deployment(), 1); err != nil {
		t.Fatal(err)
	}
	if err := w.processes()[0].end(killAfter); err != nil {
		t.Fatal(err)
	}
	disk := filepath.Join(w.dir, "deployments", "default", "web", "guests", "web-main-0")
	if err := os.RemoveAll(disk); err != nil {
		t.Fatal(err)
	}
	if err := apply(t, p, deployment(), 2); err != nil {
		t.Fatal(err)
	}
	g := w.observe(p).Guests[0]
	if _, err := os.Stat(disk); !g.DiskLost || g.Phase != v1alpha1.GuestLost || !errors.Is(err, os.ErrNotExist) {
		t.Errorf("guest %+v, disk %v", g, err)
	}
}

// A guest that doesn't last rests before it is started again, longer each time.
func TestAGuestThatDoesNotLastRests(t *testing.T) {
	w := newWorld(t)
	// It says that it works here, and ends at once.
	w.agent = filepath.Join(w.dir, "agent")
	if err := os.WriteFile(w.agent, []byte("#!/bin/sh\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	clk := clocktesting.NewFakePassiveClock(time.Unix(1e9, 0))
	p := w.provider(func(c *Config) { c.Clock = clk })
	defer w.close(p)
	var rests []time.Duration
	for token := range int64(4) {
		if err := apply(t, p, deployment(), token+1); err != nil {
			t.Fatal(err)
		}
		g := w.await(p, v1alpha1.GuestLost)
		rest := time.Duration(0)
		if !g.NotBefore.IsZero() {
			rest = g.NotBefore.Sub(clk.Now())
		}
		rests = append(rests, rest)
	}
	if want := []time.Duration{0, time.Second, 2 * time.Second, 4 * time.Second}; !reflect.DeepEqual(rests, want) {
		t.Errorf("rests %v, want %v", rests, want)
	}
	clk.SetTime(clk.Now().Add(provider.Steady))
	if err := apply(t, p, deployment(), 9); err != nil {
		t.Fatal(err)
	}
	if g := w.await(p, v1alpha1.GuestLost); !g.NotBefore.IsZero() {
		t.Errorf("one that has lasted rests until %s", g.NotBefore)
	}
}

// Where the kernel refuses a sandbox nothing is started, and the code says it.
func TestNoSandbox(t *testing.T) {
	w := newWorld(t)
	w.agent = filepath.Join(w.dir, "agent")
	if err := os.WriteFile(w.agent, []byte("#!/bin/sh\necho no user namespaces >&2\nexit 78\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	p := w.provider()
	defer w.close(p)
	err := apply(t, p, deployment(), 1)
	if code, refused := provider.CodeOf(err); !refused || code != provider.CodeSandboxUnavailable || len(w.files("ports")) > 0 {
		t.Errorf("%v; ports %v", err, w.files("ports"))
	}
}

// What a guest leaves in its directory leads to no file of the host, and keeps it from nothing.
func TestAGuestShowsNothingOfTheHost(t *testing.T) {
	w := newWorld(t)
	p := w.provider(stopping)
	defer w.close(p)
	if err := apply(t, p, deployment(), 1); err != nil {
		t.Fatal(err)
	}
	key := w.await(p, v1alpha1.GuestRunning).SSHHostKeys[0]
	secret := filepath.Join(w.dir, "secret")
	if err := os.WriteFile(secret, []byte(key), 0o600); err != nil {
		t.Fatal(err)
	}
	shown := filepath.Join(w.dir, "deployments", "default", "web", "guests", "web-main-0", "state", "ssh_host_ed25519_key.pub")
	if err := errors.Join(os.Remove(shown), os.Symlink(secret, shown)); err != nil {
		t.Fatal(err)
	}
	if keys := w.observe(p).Guests[0].SSHHostKeys; len(keys) > 0 {
		t.Errorf("host keys %q are read from another file", keys)
	}
	if err := os.WriteFile(filepath.Join(filepath.Dir(shown), "end.json"), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	w.observe(p)
	if err := errors.Join(apply(t, p, deployment(), 2), p.Delete(t.Context(), ref, 3)); err != nil {
		t.Errorf("what it says of its end keeps it: %v", err)
	}
}

// What the provider doesn't have is refused before anything is done.
func TestPlanRefuses(t *testing.T) {
	p := newWorld(t).provider()
	defer p.Close() //nolint:errcheck // it has nothing
	for code, change := range map[string]func(*provider.Deployment){
		provider.CodeRegionUnknown:      func(d *provider.Deployment) { d.Region = "moon" },
		provider.CodeTenantRefused:      func(d *provider.Deployment) { d.Tenant = "did:web:c.example.com" },
		provider.CodeImageUnknown:       func(d *provider.Deployment) { d.Spec.Workloads[0].Image = "debian" },
		provider.CodeSecretsUnsupported: func(d *provider.Deployment) { d.Spec.Workloads[0].SecretReferences = []v1alpha1.SecretReference{{}} },
	} {
		d := deployment()
		change(d)
		_, err := p.Plan(d)
		if got, refused := provider.CodeOf(err); !refused || got != code {
			t.Errorf("%v, want %s", err, code)
		}
	}
}
