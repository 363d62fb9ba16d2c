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

// A new provider takes over the guests that the previous provider left running. If the previous
// provider stopped its guests, the new provider restarts them with the same endpoints and host
// keys.
func TestNextProviderTakesOverGuests(t *testing.T) {
	w := newWorld(t)
	first := w.provider()
	if err := apply(t, first, deployment(), 1); err != nil {
		t.Fatal(err)
	}
	want := w.await(first, v1alpha1.GuestRunning)
	running := w.processes()
	w.close(first)

	second := w.provider(stopping)
	if got := w.observe(second); !reflect.DeepEqual(got.Guests, []provider.Guest{want}) {
		t.Errorf("after a takeover, the guests are %+v, want %+v", got.Guests, want)
	}
	if now := w.processes(); !reflect.DeepEqual(now, running) {
		t.Errorf("after a takeover, the processes are %v, want %v", now, running)
	}
	w.close(second)
	if left := w.processes(); len(left) > 0 {
		t.Errorf("after Close, the processes are %v, want none", left)
	}

	third := w.provider(stopping)
	defer w.close(third)
	down := w.observe(third).Guests[0]
	if !down.Down || down.Phase != v1alpha1.GuestLost || !down.NotBefore.IsZero() {
		t.Errorf("the stopped guest is %+v, want phase Lost, Down and no backoff", down)
	}
	if err := apply(t, third, deployment(), 2); err != nil {
		t.Fatal(err)
	}
	if got := w.await(third, v1alpha1.GuestRunning); !reflect.DeepEqual(got, want) {
		t.Errorf("the restarted guest is %+v, want %+v", got, want)
	}
}

// A provider call must not change anything in these cases:
//   - Its fencing token is too low.
//   - It uses the identity of another deployment.
//   - It uses an invalid identity.
func TestStaleAndForeignCallsAreRefused(t *testing.T) {
	w := newWorld(t)
	p := w.provider(stopping)
	defer w.close(p)
	if err := apply(t, p, deployment(), 5); err != nil {
		t.Fatal(err)
	}
	running := w.processes()
	if err := apply(t, p, deployment(func(s *v1alpha1.ManagedDeploymentSpec) { s.Workloads[0].Replicas = ptr.To[int32](3) }), 4); !errors.Is(err, provider.ErrStaleToken) {
		t.Errorf("Apply with a lower token returned %v, want ErrStaleToken", err)
	}
	if err := p.Delete(t.Context(), ref, 4); !errors.Is(err, provider.ErrStaleToken) {
		t.Errorf("Delete with a lower token returned %v, want ErrStaleToken", err)
	}
	others := deployment()
	others.Name = "other"
	if code, _ := provider.CodeOf(apply(t, p, others, 9)); code != provider.CodeIdentityTaken {
		t.Errorf("Apply for another deployment returned code %q, want IdentityTaken", code)
	}
	if err := p.Delete(t.Context(), others.Ref, 9); err == nil {
		t.Error("Delete for another deployment succeeded, want an error")
	}
	if l := w.observe(p).Ledger; l.Token != 5 || !reflect.DeepEqual(w.processes(), running) {
		t.Errorf("the ledger is %+v and the processes are %v, want token 5 and processes %v", l, w.processes(), running)
	}
	traversal := deployment()
	traversal.Identity = "../web"
	if err := apply(t, p, traversal, 1); err == nil {
		t.Error("Apply accepted the identity ../web, want an error")
	}
}

// TestPlansChange checks that guests are added and removed to match the plan. The remaining guests
// keep running unless their authorized keys change.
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
			t.Errorf("%d replicas: the processes are %v and the ports are %v, want one of each per replica", n, now, w.files("ports"))
		}
		if len(before) > 0 && now[0] != before[0] {
			t.Errorf("%d replicas: the first guest was restarted, want it to keep running", n)
		}
	}
	before := w.processes()
	keys := func(s *v1alpha1.ManagedDeploymentSpec) { s.SSHAuthorizedKeys = []string{"ssh-ed25519 AAAA"} }
	if err := apply(t, p, deployment(replicas(2), keys), 4); err != nil {
		t.Fatal(err)
	}
	if now := w.processes(); len(now) != 2 || now[0] == before[0] {
		t.Errorf("after the keys changed, the processes are %v, want 2 that replace %v", now, before)
	}
}

// TestALostDisk checks that Apply does not recreate a lost disk.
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
		t.Errorf("the guest is %+v and Stat of its disk returned %v, want phase Lost, DiskLost and no disk", g, err)
	}
}

// The delay before a restart doubles each time that a guest exits soon after it starts.
func TestRestartBackoff(t *testing.T) {
	w := newWorld(t)
	// This agent passes the sandbox check and then exits immediately.
	w.agent = filepath.Join(w.dir, "agent")
	if err := os.WriteFile(w.agent, []byte("#!/bin/sh\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	clk := clocktesting.NewFakePassiveClock(time.Unix(1e9, 0))
	p := w.provider(func(c *Config) { c.Clock = clk })
	defer w.close(p)
	var backoffs []time.Duration
	for token := range int64(4) {
		if err := apply(t, p, deployment(), token+1); err != nil {
			t.Fatal(err)
		}
		g := w.await(p, v1alpha1.GuestLost)
		backoff := time.Duration(0)
		if !g.NotBefore.IsZero() {
			backoff = g.NotBefore.Sub(clk.Now())
		}
		backoffs = append(backoffs, backoff)
	}
	if want := []time.Duration{0, time.Second, 2 * time.Second, 4 * time.Second}; !reflect.DeepEqual(backoffs, want) {
		t.Errorf("backoffs = %v, want %v", backoffs, want)
	}
	clk.SetTime(clk.Now().Add(provider.Steady))
	if err := apply(t, p, deployment(), 9); err != nil {
		t.Fatal(err)
	}
	if g := w.await(p, v1alpha1.GuestLost); !g.NotBefore.IsZero() {
		t.Errorf("after a long run, NotBefore = %s, want no backoff", g.NotBefore)
	}
}

// In this test, the kernel refuses to create a sandbox. Apply must start nothing and return
// SandboxUnavailable.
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
		t.Errorf("Apply returned %v and claimed the ports %v, want a refusal with SandboxUnavailable and no ports", err, w.files("ports"))
	}
}

// A guest controls the files in its state directory. A symbolic link there must not expose a file
// of the host. An invalid report must not block Apply or Delete.
func TestGuestStateFilesAreUntrusted(t *testing.T) {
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
		t.Errorf("host keys = %q, want none from a symbolic link", keys)
	}
	if err := os.WriteFile(filepath.Join(filepath.Dir(shown), "end.json"), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	w.observe(p)
	if err := errors.Join(apply(t, p, deployment(), 2), p.Delete(t.Context(), ref, 3)); err != nil {
		t.Errorf("with an invalid end.json, Apply or Delete returned %v, want no error", err)
	}
}

// TestPlanRefuses checks that Plan refuses the deployments that the provider cannot run.
func TestPlanRefuses(t *testing.T) {
	p := newWorld(t).provider()
	defer p.Close() //nolint:errcheck // the provider has no guests
	for code, change := range map[string]func(*provider.Deployment){
		provider.CodeTenantRefused:      func(d *provider.Deployment) { d.Tenant = "did:web:c.example.com" },
		provider.CodeImageUnknown:       func(d *provider.Deployment) { d.Spec.Workloads[0].Image = "debian" },
		provider.CodeSecretsUnsupported: func(d *provider.Deployment) { d.Spec.Workloads[0].SecretReferences = []v1alpha1.SecretReference{{}} },
	} {
		d := deployment()
		change(d)
		_, err := p.Plan(d)
		if got, refused := provider.CodeOf(err); !refused || got != code {
			t.Errorf("Plan returned %v, want a refusal with code %s", err, code)
		}
	}
}
