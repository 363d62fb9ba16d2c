package simulation

import (
	"slices"
	"time"

	"socialweb.computer/infra-apiserver/internal/market/recovery"
)

// afterRecovery is longer than every notice period and retention time in the market.
const afterRecovery = 45 * day

func (c *chain) endOutages() {
	c.note("outages end")
	c.dropGuestReplies, c.data.wrongStorage = false, false
	c.data.storageDown.Store(false)
	c.alice.setDown(false)
	for _, h := range c.centers {
		h.pds.setDown(false)
		h.volume.hidden = false
	}
	for _, s := range c.sites {
		if s.server.stopped {
			s.restart()
		}
	}
}

// followRecovery ends all faults and follows docs/recovery-operators.md. The operator resolves holds and orphans
// after one of the given periods.
func (c *chain) followRecovery(neglect ...time.Duration) {
	c.endOutages()
	c.settle(2 * time.Hour)
	for _, h := range c.centers {
		h.rebuild()
	}
	c.takeOverFromLostSites()
	c.settle(choose(c, neglect...)) // Orphans and holds must survive neglect.
	c.checkOwnedOrReported()
	c.checkProblems()

	for _, s := range c.sites {
		for _, v := range sortedValues(s.views) {
			if v.stamp.Held && v.DeletionTimestamp == nil {
				c.must(s.resume(v.Name, false))
			}
		}
		c.settle(time.Minute)
	}
	c.forEachOrphan(func(s *site, orphan recovery.Award) error { return s.rescue(orphan) })
}

// recoverAndCheck follows the recovery, checks its result, and finally deletes everything.
func (c *chain) recoverAndCheck() {
	c.followRecovery(2*day, 2*day, afterRecovery)
	c.note("45 days pass")
	c.settle(afterRecovery)
	c.checkOwnedOrReported()
	c.checkProblems()
	c.checkUsable()
	c.checkEvictions()
	for _, s := range c.sites {
		s.checkNothingWaits()
	}
	c.tearDown()
}

// takeOverFromLostSites runs `kubectl infra takeover` if a lost store still holds the executor
// claim or a guest.
func (c *chain) takeOverFromLostSites() {
	gone := func(holder string) bool {
		return holder != "" && !slices.ContainsFunc(c.sites, func(s *site) bool { return string(s.repo.UID) == holder })
	}
	s := choose(c, c.sites...)
	guests, err := s.recoveryAccount().Guests(direct)
	c.must(err)
	if gone(s.mount.claim.Holder) || slices.ContainsFunc(guests, func(g recovery.Guest) bool { return gone(g.Holder) }) {
		c.must(s.takeOver())
	}
}

func (c *chain) forEachOrphan(do func(*site, recovery.Award) error) {
	for _, s := range c.sites {
		for _, orphan := range s.orphans() {
			if err := do(s, orphan.Award); err != nil {
				c.violate("C5: the command for orphan %s fails: %v", orphan.Key, err)
			}
		}
	}
}

func (c *chain) tearDown() {
	for _, s := range c.sites {
		for _, v := range sortedValues(s.views) {
			_ = s.remove(v.Name) // The result is checked below.
		}
		c.settle(time.Hour)
		for range 2 {
			s.followReleases()
		}
	}
	c.forEachOrphan(func(s *site, orphan recovery.Award) error { return s.releaseOrphan(orphan.Key) })
	c.settle(time.Hour)
	for _, g := range c.running() {
		if g.award != "" && !c.onlyHostKnows(g) {
			c.violate("C5: %s still runs after everything was deleted", g)
		}
	}
	for _, s := range c.sites {
		if len(s.views)+len(s.contracts.items) > 0 {
			c.violate("C5: %s cannot delete %v and %d ComputeContracts", s.name, s.views, len(s.contracts.items))
		}
	}
}
