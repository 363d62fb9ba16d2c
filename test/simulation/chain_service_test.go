package simulation

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// crashStride is the number of calls between two crashes of crashAtEveryCall. `make simulation` tries every call.
func crashStride() int { return max(1, 400/int(*chainSeeds)) }

// crashAtEveryCall runs an operation many times, and restarts the controllers at a later call each time.
// The function start begins the operation, and returns a function that reports whether it is complete.
func crashAtEveryCall(t *testing.T, start func(c *chain, s *site) (done func() bool)) {
	t.Parallel()
	for crashAt, reached := 0, true; reached && !t.Failed(); crashAt += crashStride() {
		if failure, history := simulate(func(c *chain) {
			s := c.sites[0]
			done := start(c, s)
			for calls := 0; calls < crashAt && !done(); calls++ {
				c.interleave(1, false)
			}
			reached = !done() && crashAt < 1000
			s.restartControllers()
			c.settle(time.Hour)
			c.expect("the operation is complete", done(), true)
		}); failure != "" {
			t.Errorf("crash at call %d: %s\n%s", crashAt, failure, strings.Join(history, "\n"))
		}
	}
}

func (s *site) addPrepare() error {
	return s.editData("adds data.prepare", func(c *v1alpha1.Contract) { c.Data.Prepare = "#!/bin/sh" })
}

// steer models `kubectl infra move --stop-first` and `--force`.
func (s *site) steer(annotation string) {
	v := s.views[dataInfra]
	if v == nil || s.server.stopped || len(v.Status.Replacements) == 0 {
		return
	}
	old := s.current(v.Status.Requests)
	if g := s.guestOf(old); g != nil {
		s.note("%s: user sets %s", s.name, annotation)
		if next := s.guestOf(s.current(v.Status.Replacements)); annotation == v1alpha1.AnnotationForceMove && next != nil {
			g.skipped, next.skipped = true, true
		}
		g.stopsFirst = g.stopsFirst || annotation == v1alpha1.AnnotationStopFirst
		s.annotate(old, annotation, string(v.Status.Replacements[0].UID))
	}
}

func TestChainReplacesGuestOnFullHost(t *testing.T) {
	crashAtEveryCall(t, func(c *chain, s *site) func() bool {
		old := s.deploy(dataInfra, v1alpha1.ReplaceOnChange)
		old.center.offer.Spec.GuestsPerRequester = new(int32(1))
		c.must(s.editData("allows one host", func(c *v1alpha1.Contract) { c.BidderDIDs = []string{old.center.pds.did} }))
		c.must(s.addPrepare())
		c.settle(time.Minute)
		c.expect("guests", len(c.disks), 1)
		s.steer(v1alpha1.AnnotationStopFirst)
		return func() bool {
			next := c.data.owner
			return next.prepared && next.serves() && len(missing(old.rows, next.rows)) == 0
		}
	})
}

func TestChainRollsBackBrokenGuest(t *testing.T) {
	for name, spoil := range map[string]func(*disk){
		"hook":  func(g *disk) { g.hookFails = true },
		"fence": func(g *disk) { g.fenceFails = true },
		"login": func(g *disk) { g.dead = true },
	} {
		t.Run(name, func(t *testing.T) {
			crashAtEveryCall(t, func(c *chain, s *site) func() bool {
				old := s.deploy(dataInfra, v1alpha1.ReplaceOnChange)
				spoil(old)
				c.data.exclusive = true
				c.must(s.editData("restores", func(spec *v1alpha1.Contract) {
					spec.Data.From, spec.Data.RestoreToken = c.data.newest.ID.String(), "1"
				}))
				return func() bool { return old.deleted && c.data.owner.serves() }
			})
		})
	}
}

func TestChainAbortsMoveToGuestThatCannotBeFenced(t *testing.T) {
	crashAtEveryCall(t, func(c *chain, s *site) func() bool {
		old := s.deploy(dataInfra, v1alpha1.ReplaceOnChange)
		c.data.failUserData, c.data.exclusive = true, true
		c.must(s.resize("large"))
		c.until(func() bool { return len(c.disks) == 2 })
		c.disks[1].fenceFails = true
		c.settle(time.Minute)
		s.abortMove()
		c.must(s.resize(""))
		return func() bool { return old.serves() && c.data.owner == old }
	})
}

func TestChainBacksUpBeforeStop(t *testing.T) {
	crashAtEveryCall(t, func(c *chain, s *site) func() bool {
		g := s.deploy(dataInfra, "")
		c.writeRow(g)
		c.must(s.setPower(dataInfra, v1alpha1.PowerStopped, ""))
		return func() bool { return g.stopped && len(missing(g.rows, c.data.rows)) == 0 }
	})
}

func TestChainContinuesAfterACanceledStop(t *testing.T) {
	crashAtEveryCall(t, func(c *chain, s *site) func() bool {
		g := s.deploy(dataInfra, "")
		c.must(s.setPower(dataInfra, v1alpha1.PowerStopped, ""))
		c.until(func() bool { return g.programsEnded })
		c.must(s.setPower(dataInfra, v1alpha1.PowerRunning, ""))
		return g.serves
	})
}

// This test adds the commands and faults above to the random schedules of TestChainWithData.
func TestChainWithServices(t *testing.T) {
	t.Parallel()
	for seed := *chainFirst; seed < *chainFirst+max(1, *chainSeeds/8); seed++ {
		random, s := rand.New(rand.NewPCG(seed, 5)), newDataSchedule(seed)
		for range 12 {
			s = slices.Insert(s, 2+random.IntN(36), step{serviceEvent, random.Uint64()})
		}
		checkSchedule(t, seed, s)
	}
}

func serviceEvent(c *chain) {
	s, guests := choose(c, c.sites...), c.running()
	switch n := c.random.IntN(8); {
	case s.views[dataInfra] == nil || len(guests) == 0:
	case n == 0:
		_ = s.addPrepare()
	case n == 1:
		_ = s.editData("changes restoreToken", func(spec *v1alpha1.Contract) { spec.Data.RestoreToken = strconv.Itoa(c.tick()) })
	case n < 4:
		g := choose(c, guests...)
		g.hookFails, g.fenceFails = c.oneIn(2), c.oneIn(3)
		c.note("%s: the hook fails: %t; the fence fails: %t", g, g.hookFails, g.fenceFails)
	default:
		s.steer(v1alpha1.AnnotationStopFirst)
	}
}
