package simulation

import (
	"context"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/testutil/testsleep"
	"socialweb.computer/infra-apiserver/internal/util/awake"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// siteClock is the clock of a site's machine. While the machine sleeps, its wall clock advances and its
// monotonic clock does not.
type siteClock struct {
	clock.WithTicker // nil, because the scheduler runs the timers
	world            *world
	slept            time.Duration
	awakeSince       time.Time
}

func (c *siteClock) Now() time.Time                  { return testsleep.Reading(c.world.now, c.slept) }
func (c *siteClock) Since(t time.Time) time.Duration { return c.Now().Sub(t) }

// inWorldTime wraps a reconciler. The reconciler returns a requeue time on the site's clock, and
// the wrapper converts that time to the simulation's clock. The delay until the requeue stays the
// same, as it does in the controllers' real queue.
func inWorldTime[K any](c *siteClock, reconcile func(context.Context, K) (time.Time, error)) func(context.Context, K) (time.Time, error) {
	return func(ctx context.Context, key K) (time.Time, error) {
		at, err := reconcile(ctx, key)
		if !at.IsZero() {
			at = c.world.now.Add(at.Sub(c.Now()))
		}
		return at, err
	}
}

// sleep suspends a site, even in the middle of a reconcile, while everything else continues. The
// clock of the site's work queues may stand still for some or all of that period. When the site
// wakes up, its timers are postponed by the time that this clock missed.
func (s *site) sleep(period time.Duration) {
	if s.server.stopped {
		return
	}
	s.note("%s sleeps for %s", s.name, period)
	processes, queueClock := s.ownProcesses(), awake.QueueClock(s.clock)
	began, queueTime := s.now, queueClock.Now()
	for _, p := range processes {
		p.stopped = true
	}
	s.settle(period)
	period = s.now.Sub(began)
	s.clock.slept, s.clock.awakeSince = s.clock.slept+period, s.now
	missed := period - queueClock.Since(queueTime)
	for _, p := range processes {
		p.stopped = false
		for key, at := range p.queue.due {
			if at.After(began) {
				p.queue.due[key] = at.Add(missed)
			}
		}
	}
}

// useAnHourADay suspends a site for 23 hours a day, for 14 days. That period exceeds the host's
// timeout for heartbeats.
func (s *site) useAnHourADay(eachDay func()) {
	for range 14 {
		s.sleep(23 * time.Hour)
		s.settle(time.Hour)
		eachDay()
	}
}

// withSleep returns the schedule with additional steps that suspend a site. It adds them for only
// one seed in three, and never changes the existing steps.
func (s schedule) withSleep(seed uint64) schedule {
	if seed%3 != 1 {
		return s
	}
	random := rand.New(rand.NewPCG(seed, 3))
	nap := func(c *chain) { choose(c, c.sites...).sleep(choose(c, 20*time.Minute, 9*time.Hour, 2*day)) }
	routine := func(c *chain) {
		c.endOutages()
		c.settle(2 * time.Hour)
		c.takeOverFromLostSites() // Otherwise no site sends the heartbeats of a lost store.
		choose(c, c.sites...).useAnHourADay(func() {})
	}
	for _, do := range []func(*chain){nap, nap, nap, routine} {
		s = slices.Insert(s, 1+random.IntN(len(s)-1), step{do, random.Uint64()})
	}
	return s
}

func (s *site) heartbeatKey() atproto.Key {
	return atproto.Key{Collection: lexicons.MarketRequester, RKey: string(s.repo.UID)}
}

func (s *site) heartbeatAge() time.Duration {
	at, err := time.Parse(time.RFC3339, s.alice.current()[s.heartbeatKey()].Value["refreshedAt"].(string))
	s.must(err)
	return s.now.Sub(at)
}

func TestChainRequesterThatIsAwakeAnHourADayKeepsItsDisks(t *testing.T) {
	t.Parallel()
	scenario(t, 2, func(c *chain, s *site) {
		guests := []*disk{s.deploy("web", ""), s.deploy("private-site0", v1alpha1.ReplaceOnFailure)}
		s.useAnHourADay(func() {
			for _, g := range guests {
				c.expect("notice", g.receipt()["endsAt"], nil)
			}
		})
		s.expectState("web", v1alpha1.ContractPhaseDeployed, "")
	})
}

func TestChainHeartbeatIsRefreshedAfterAWakeUp(t *testing.T) {
	t.Parallel()
	scenario(t, 1, func(c *chain, s *site) {
		s.deploy("web", "")
		c.settle(15 * time.Hour)
		s.restart() // The heartbeat is due in 9 hours, and not a day after the restart.
		c.settle(time.Minute)
		for _, period := range []time.Duration{10 * time.Hour, 6 * day} {
			s.sleep(period)
			c.settle(time.Second)
			c.expect("the heartbeat is new", s.heartbeatAge() < time.Minute, true)
		}
	})
}

func TestChainRunningRequesterAnswersANotice(t *testing.T) {
	t.Parallel()
	scenario(t, 1, func(c *chain, s *site) {
		g := s.deploy("web", "")
		c.settle(2 * time.Hour)
		c.alice.commit(s.heartbeatKey(), map[string]any{
			"$type": lexicons.MarketRequester, "refreshedAt": c.now.Add(-4 * day).Format(time.RFC3339), "termSeconds": int64(7 * 24 * 3600),
		})
		g.center.deploymentChanged(g.center.deployments.items[g.ref.Name])
		c.until(func() bool { return g.receipt()["endsAt"] != nil })
		c.settle(time.Second)
		c.expect("the heartbeat is new", s.heartbeatAge() < time.Minute, true)
	})
}

func TestChainSleepDoesNotTimeOutAnAttempt(t *testing.T) {
	t.Parallel()
	scenario(t, 1, func(c *chain, s *site) {
		c.dropGuestReplies = true // The network is not up yet when the machine wakes.
		c.must(s.apply("web", "", "a"))
		c.settle(time.Minute)
		s.sleep(9 * time.Hour)
		c.settle(time.Minute)
		c.dropGuestReplies = false
		c.settle(time.Minute)
		s.expectState("web", v1alpha1.ContractPhaseDeployed, "")
	})
}

func TestChainEphemeralInfraEndsAfterAWakeUp(t *testing.T) {
	t.Parallel()
	scenario(t, 1, func(c *chain, s *site) {
		g := s.deploy("job", "")
		c.settle(jobLifetime - 2*time.Hour)
		s.sleep(3 * time.Hour)
		c.settle(time.Minute)
		c.expect("runs after its deadline", g.runs(), false)
	})
}
