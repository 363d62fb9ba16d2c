package requester

import (
	"context"
	"errors"
	"io"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/client-go/rest"
	"k8s.io/utils/clock"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// pipeGuests simulates guests that accept every connection. Each guest sends a banner, unless the
// test has frozen the guests.
type pipeGuests struct {
	frozen atomic.Bool
	dials  atomic.Int32
	mode   atomic.Pointer[guest.Maintenance]
}

func (g *pipeGuests) DialContext(context.Context, string, string) (net.Conn, error) {
	g.dials.Add(1)
	client, server := net.Pipe()
	go func() {
		if _, err := server.Read(make([]byte, 100)); err == nil && !g.frozen.Load() {
			_, _ = io.WriteString(server, ptr.Deref(g.mode.Load(), "").ServerVersion()+"\r\n")
		}
	}()
	return client, nil
}

// The test runs in virtual time with the production intervals.
func TestProbingAThousandGuests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n = 1000
		var guests pipeGuests
		var reconciles, writes atomic.Int32
		var p *prober
		s := held(t)
		contracts := map[Key]*v1alpha1.ComputeContract{}
		for i := range n {
			contracts[Key{Name: strconv.Itoa(i)}] = s.Contract.DeepCopy()
		}
		p = newProber(clock.RealClock{}, &guests, func(k Key) {
			reconciles.Add(1)
			c := contracts[k]
			if status := Decide(s.Rules, &Observed{Contract: c, Now: time.Now(), Reachable: p.reachable(k, c)}).Status; status != nil {
				writes.Add(1)
				c.Status = *status
				p.track(t.Context(), k, c)
			}
		})
		for k, c := range contracts {
			p.track(t.Context(), k, c)
		}
		for _, step := range []struct {
			name   string
			frozen bool
			lasts  time.Duration
			writes int32
		}{
			{"healthy", false, 5 * time.Minute, 0},
			{"short pause", true, 20 * time.Second, 0},
			{"after the pause", false, 2 * time.Minute, 0},
			{"frozen", true, 100 * time.Second, n},
			{"still frozen", true, 2 * time.Minute, 0},
			{"thawed", false, 100 * time.Second, n},
		} {
			guests.frozen.Store(step.frozen)
			time.Sleep(step.lasts)
			if w, r, d := writes.Swap(0), reconciles.Swap(0), guests.dials.Swap(0); w != step.writes || r != w || d == 0 {
				t.Errorf("%s: %d writes and %d reconciles after %d probes, want %d", step.name, w, r, d, step.writes)
			}
		}
		for k := range contracts {
			p.track(t.Context(), k, nil)
		}
		p.running.Wait()
	})
}

func TestMaintenanceIsReportedAndIsNotUnreachable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var guests pipeGuests
		var p *prober
		var mu sync.Mutex // guards s and reconciles
		s, k, reconciles := held(t), Key{Name: "front"}, 0
		p = newProber(clock.RealClock{}, &guests, func(k Key) {
			mu.Lock()
			defer mu.Unlock()
			reconciles++
			c := s.Contract
			if status := Decide(s.Rules, &Observed{Contract: c, Now: time.Now(), Reachable: p.reachable(k, c), Maintenance: p.maintenance(k, c)}).Status; status != nil {
				c.Status = *status
				p.track(t.Context(), k, c)
			}
		})
		p.track(t.Context(), k, s.Contract)
		for i, step := range []struct {
			mode   guest.Maintenance
			frozen bool
			reason string
		}{
			{guest.Emergency, false, v1alpha1.ReasonEmergencyMode},
			{guest.Rescue, false, v1alpha1.ReasonRescueMode},
			{"", false, v1alpha1.ReasonGuestBooted},
			{guest.Emergency, false, v1alpha1.ReasonEmergencyMode},
			{guest.Emergency, true, ""},
		} {
			guests.mode.Store(&step.mode)
			guests.frozen.Store(step.frozen)
			time.Sleep(5 * time.Minute)
			mu.Lock()
			s.expectReason(v1alpha1.ConditionGuestBooted, step.reason)
			if got := meta.IsStatusConditionFalse(s.Contract.Status.Conditions, v1alpha1.ConditionGuestReachable); got != step.frozen || reconciles != i+1 {
				t.Errorf("step %d: unreachable = %t after %d reconciles, want %t after one for each step", i, got, reconciles, step.frozen)
			}
			mu.Unlock()
		}
		p.track(t.Context(), k, nil)
		p.running.Wait()
	})
}

func TestHostNameOfAPrivateAddressIsNotDialed(t *testing.T) {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	defer func() { _ = l.Close() }()
	endpoint := "localhost:" + strconv.Itoa(l.Addr().(*net.TCPAddr).Port)
	c := must(New(Config{Server: &rest.Config{Host: "http://" + l.Addr().String()}, Network: market.NewNetwork(market.NetworkConfig{})}))
	defer c.runner.Queue.ShutDown()
	if _, err := c.prober.probe(t.Context(), endpoint); !errors.Is(err, pdsnet.ErrAddressRefused) {
		t.Errorf("probe: got %v, want ErrAddressRefused", err)
	}
}
