package providertest

import (
	"errors"
	"fmt"
	"reflect"
	"slices"

	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// powered is a deployment with one guest. Tests use it to stop, start and restart the guest.
type powered struct {
	*suite
	p     provider.Provider
	d     *provider.Deployment
	key   ssh.Signer
	token int64
}

func (s *suite) newPowered(change ...func(*provider.Deployment)) *powered {
	g := &powered{suite: s, p: s.Provider(), d: s.deployment(change...), key: s.newKey()}
	g.d.Spec.SSHAuthorizedKeys = []string{authorizedKey(g.key)}
	return g
}

// set calls Apply with the given power request and a new fencing token.
func (g *powered) set(power provider.Power) {
	g.Helper()
	power.CopyTo(g.d.Spec)
	g.token++
	g.must(g.apply(g.Context(), g.p, g.d, g.token))
}

// expect waits until the guest has the given phase and reason. It fails at once if the guest is
// unexpectedly Ended.
func (g *powered) expect(phase v1alpha1.GuestPhase, reason string) (guest provider.Guest) {
	g.Helper()
	testwait.Until(g, fmt.Sprint("waiting for phase ", phase), func() error {
		guest = g.firstGuest(g.p, g.d.Ref)
		switch {
		case guest.Phase == phase && guest.Reason == reason && !guest.Down:
			return nil
		case guest.Phase == v1alpha1.GuestEnded:
			g.Fatalf("the guest has phase Ended, want phase %s", phase)
		}
		return fmt.Errorf("the guest is %+v, want phase %s with reason %q and Down false", guest, phase, reason)
	})
	return guest
}

// run runs a command in the guest. It does nothing for InMemory guests.
func (g *powered) run(command string) error {
	g.Helper()
	if g.InMemory {
		return nil
	}
	c := g.login(&g.running(g.p, g.d.Ref, 1)[0], g.key)
	defer c.Close() //nolint:errcheck // the guest may have stopped
	session, err := c.NewSession()
	g.must(err)
	return session.Run(command)
}

func (g *powered) powerOffFromInside() {
	g.Helper()
	if name := g.running(g.p, g.d.Ref, 1)[0].Name; g.InMemory {
		g.PowerOff(g.d.Ref, name)
	} else if err := g.run("poweroff"); errors.As(err, new(*ssh.ExitError)) { // the connection may close first
		g.Logf("poweroff: %v", err)
	}
}

func (s *suite) power() {
	g := s.newPowered()
	g.set(provider.Power{})
	first := g.running(g.p, g.d.Ref, 1)
	s.must(g.run("echo data > /root/kept && sync"))

	g.set(provider.Power{Stopped: true})
	if stopped := g.expect(v1alpha1.GuestStopped, provider.ReasonStopped); !reflect.DeepEqual(stopped.Endpoints, first[0].Endpoints) {
		s.Errorf("a stopped guest has the endpoints %v, want %v", stopped.Endpoints, first[0].Endpoints)
	}
	if guests, _ := s.Inventory(); len(guests) > 0 && !s.InMemory {
		s.Errorf("after a stop, Inventory lists running guests %q, want none", guests)
	}
	provider.Power{}.CopyTo(g.d.Spec)
	if err := s.apply(s.Context(), s.Provider(), g.d, g.token-1); !errors.Is(err, provider.ErrStaleToken) {
		s.Errorf("Apply of a start with a stale token returned %v, want ErrStaleToken", err)
	}
	g.set(provider.Power{Suspension: "unpaid", RestartToken: "1"})
	g.expect(v1alpha1.GuestStopped, provider.ReasonSuspended)

	g.set(provider.Power{RestartToken: "1"})
	g.running(g.p, g.d.Ref, 1)
	for _, step := range []struct {
		token    string
		restarts bool
	}{{"1", false}, {"", false}, {"2", true}} {
		before, _ := s.Inventory()
		g.set(provider.Power{RestartToken: step.token})
		if now := g.running(g.p, g.d.Ref, 1); !reflect.DeepEqual(now, first) {
			s.Errorf("after Apply with restartToken %q, the guests are %+v, want %+v", step.token, now, first)
		}
		if after, _ := s.Inventory(); slices.Equal(before, after) == step.restarts && !s.InMemory {
			s.Errorf("restartToken %q: Inventory lists guests %q before Apply and %q after it, want restarted = %t",
				step.token, before, after, step.restarts)
		}
	}
	s.must(g.run("grep data /root/kept"))
}

func (s *suite) powerOff() {
	g := s.newPowered()
	g.set(provider.Power{StopOnPowerOff: true})
	g.powerOffFromInside()
	g.expect(v1alpha1.GuestStopped, provider.ReasonPoweredOff)

	// A restored store may bring back a spec without StopOnPowerOff. That must not end the stopped
	// guest.
	g.set(provider.Power{})
	g.expect(v1alpha1.GuestStopped, provider.ReasonPoweredOff)

	// The previous plan turned StopOnPowerOff off. That change takes effect only now, when the
	// guest is started again.
	g.set(provider.Power{RestartToken: "1"})
	g.expect(v1alpha1.GuestRunning, "")
	g.powerOffFromInside()
	g.expect(v1alpha1.GuestEnded, provider.ReasonPoweredOff)
}

// interruptedStop crashes a controller at each step of stopping a guest. The next controller must
// finish stopping the guest.
func (s *suite) interruptedStop() {
	if s.Interrupt == nil {
		s.Skip("provider calls are atomic, so there is nothing to interrupt")
	}
	g := s.newPowered(s.idle)
	for steps, more := 0, true; more && !s.Failed(); steps++ {
		g.set(provider.Power{})
		provider.Power{Stopped: true}.CopyTo(g.d.Spec)
		more = s.Interrupt(steps, func(p provider.Provider) error { return s.apply(s.Context(), p, g.d, g.token) })
		if guest := s.firstGuest(g.p, g.d.Ref); guest.Phase == v1alpha1.GuestEnded || guest.DiskLost {
			s.Errorf("after a crash at step %d, the guest is %+v, want neither phase Ended nor DiskLost", steps, guest)
		}
		g.set(provider.Power{Stopped: true})
		g.expect(v1alpha1.GuestStopped, provider.ReasonStopped)
	}
}
