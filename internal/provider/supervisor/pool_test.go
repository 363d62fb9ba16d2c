package supervisor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	testingclock "k8s.io/utils/clock/testing"

	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
	"socialweb.computer/infra-apiserver/pkg/provider/providertest"
)

// warmSandbox is a Warmer that starts quickly. Its guests do not receive their keys, so tests cannot log in.
type warmSandbox struct {
	Kind
	handOver error
}

func (*warmSandbox) Ready(dir string) bool { return len((&guest{dir: dir}).hostKeys()) > 0 }

func (*warmSandbox) OwnPorts() bool { return true }

func (k *warmSandbox) HandOver(context.Context, *Guest) error { return k.handOver }

func (w world) warmProvider(change ...func(*Config)) *Provider {
	w.Helper()
	p := w.provider(change...)
	p.kind = &warmSandbox{Kind: p.kind}
	w.Cleanup(func() {
		p.config.StopGuestsOnExit = true
		w.close(p)
	})
	return p
}

// pids returns the process IDs of all guests. It also finds a guest whose directory has moved.
func (w world) pids() (pids []string) {
	paths, _ := filepath.Glob("/proc/[0-9]*/cmdline")
	for _, path := range paths {
		if line, err := os.ReadFile(path); err == nil && strings.Contains(string(line), "\x00--dir\x00"+w.dir) {
			pids = append(pids, filepath.Base(filepath.Dir(path)))
		}
	}
	return pids
}

var onePooled = &provider.Pool{PoolRef: provider.PoolRef{Workspace: "default", Name: "offer"}, Region: "berlin", Guests: []provider.PooledGuest{{}}}

func (w world) setPool(p *Provider) provider.PoolStatus {
	w.Helper()
	status, err := p.SetPool(w.Context(), onePooled)
	if err != nil {
		w.Fatal(err)
	}
	return status
}

func (w world) fillPool(p *Provider) {
	w.Helper()
	testwait.Until(w, "a ready guest", func() error {
		if status := w.setPool(p); status.Ready != 1 {
			return fmt.Errorf("status = %+v, want 1 ready guest", status)
		}
		return nil
	})
}

func (w world) pooled() []string { return w.files("pools/default/offer/guests") }

func TestPoolContract(t *testing.T) { providertest.RunPool(t, poolHarness) }

func poolHarness(t *testing.T) providertest.Harness {
	t.Helper()
	w := newWorld(t)
	return providertest.Harness{
		InMemory:  true,
		Provider:  func() provider.Provider { return w.warmProvider() },
		Disks:     func() []string { return testguest.Disks(t, w.dir) },
		Inventory: func() (guests, others []string) { return w.pids(), append(w.files("ports"), w.pooled()...) },
		Interrupt: func(steps int, call func(provider.Provider) error) bool {
			step, run := providertest.CrashAfter(steps)
			p := w.warmProvider(func(c *Config) { c.Step = step })
			crashed, err := run(func() error { return call(p) })
			if p.step = func(string) {}; err != nil {
				t.Error(err)
			}
			return crashed
		},
	}
}

func TestSandboxesHaveNoPool(t *testing.T) {
	w := newWorld(t)
	p := w.provider()
	defer w.close(p)
	if _, err := p.SetPool(t.Context(), onePooled); !errors.Is(err, provider.ErrPoolUnsupported) || len(w.files("")) > 0 {
		t.Errorf("SetPool returned %v and created %q, want ErrPoolUnsupported and no files", err, w.files(""))
	}
}

func TestRefillWaitsAfterAHandOver(t *testing.T) {
	w, now := newWorld(t), testingclock.NewFakePassiveClock(time.Now())
	p := w.warmProvider(func(c *Config) { c.Clock = now })
	w.fillPool(p)
	if err := apply(t, p, deployment(), 1); err != nil {
		t.Fatal(err)
	}
	if w.setPool(p); len(w.pooled()) > 0 {
		t.Fatalf("the pool has %q right after a hand-over, want no guest", w.pooled())
	}
	for range maxRefillPause / time.Second { // Further hand-overs extend the pause, but only up to a limit.
		now.SetTime(now.Now().Add(time.Second))
		p.delayRefill()
	}
	w.fillPool(p)
}

func TestAGuestThatRefusesItsIdentityRestartsWithIt(t *testing.T) {
	w := newWorld(t)
	p := w.warmProvider()
	p.kind.(*warmSandbox).handOver = errors.New("no reply")
	w.fillPool(p)
	before, hostKeys := w.pids(), (&guest{dir: filepath.Join(w.dir, "pools", "default", "offer", "guests", w.pooled()[0])}).hostKeys()
	if err := apply(t, p, deployment(), 1); err != nil {
		t.Fatal(err)
	}
	if g, after := w.await(p, v1alpha1.GuestRunning), w.pids(); len(after) != 1 || after[0] == before[0] || !slices.Equal(g.SSHHostKeys, hostKeys) {
		t.Errorf("the processes are %q and the host keys %q, want one new process instead of %q, and the keys %q", after, g.SSHHostKeys, before, hostKeys)
	}
}

func TestAPooledGuestThatExitsIsReplacedAfterABackoff(t *testing.T) {
	w, now := newWorld(t), testingclock.NewFakePassiveClock(time.Now())
	p := w.warmProvider(func(c *Config) { c.Clock = now })
	w.fillPool(p)
	first := w.pooled()
	if err := find(filepath.Join(w.dir, "pools", "default", "offer", "guests", first[0])).end(0); err != nil {
		t.Fatal(err)
	}
	if err := apply(t, p, deployment(), 1); err != nil {
		t.Fatal(err)
	}
	if status := w.setPool(p); status.Ready != 0 || !slices.Equal(w.pooled(), first) {
		t.Fatalf("the pool has %q with status %+v, want it to keep %q, which is not ready", w.pooled(), status, first)
	}
	now.SetTime(now.Now().Add(provider.Steady))
	if w.fillPool(p); len(w.pooled()) != 1 || w.pooled()[0] == first[0] {
		t.Errorf("the pool has %q, want one guest instead of %q", w.pooled(), first)
	}
}

func TestAPooledGuestYieldsTheLastPort(t *testing.T) {
	w := newWorld(t)
	p := w.warmProvider()
	w.fillPool(p)
	ports, err := ClaimedPorts(w.dir)
	if err != nil {
		t.Fatal(err)
	}
	p.config.Ports = [2]int{ports[0], ports[0] + 1}
	d := deployment()
	d.Workspace = "red"
	if err := apply(t, p, d, 1); err != nil || len(w.pooled()) > 0 {
		t.Errorf("Apply returned %v and the pool has %q, want no error and no pooled guest", err, w.pooled())
	}
}

func TestPooledGuestsCountAsGuestsAndStopWithTheProvider(t *testing.T) {
	w := newWorld(t)
	p := w.warmProvider(stopping)
	w.fillPool(p)
	if dirs, err := GuestDirs(w.dir); err != nil || len(dirs) != 1 {
		t.Errorf("GuestDirs returned %q and %v, want the pooled guest", dirs, err)
	}
	if w.close(p); len(w.pids())+len(w.pooled())+len(w.files("ports")) > 0 {
		t.Errorf("after Close, there are processes %q, guests %q and ports %q, want none", w.pids(), w.pooled(), w.files("ports"))
	}
}
