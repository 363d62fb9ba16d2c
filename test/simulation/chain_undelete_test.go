package simulation

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/controller/hosting"
	"socialweb.computer/infra-apiserver/internal/lifecycle"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	hostingv1 "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// first returns the first guest that used g's disk.
func (g *disk) first() *disk {
	for g.previous != nil {
		g = g.previous
	}
	return g
}

// lastOn returns the most recent guest that used g's disk.
func (c *chain) lastOn(g *disk) *disk {
	for _, later := range c.disks {
		if later.previous == g {
			g = later
		}
	}
	return g
}

func (v *volume) Keep(ctx context.Context, ref provider.Ref, token int64, until time.Time) error {
	return v.change(ctx, ref, func() error {
		if slices.ContainsFunc(sortedValues(v.disks), func(g *disk) bool { return g.ref == ref && g.broken }) {
			return v.Provider.Delete(ctx, ref, token)
		}
		return v.Provider.Keep(ctx, ref, token, until)
	})
}

func (v *volume) Undelete(ctx context.Context, d *provider.Deployment, token int64) error {
	return v.change(ctx, d.Ref, func() error { return v.Provider.Undelete(ctx, d, token) })
}

func (v *volume) DeleteKept(ctx context.Context, kept *provider.KeptDisk) error {
	return v.change(ctx, kept.Ref, func() error { return v.Provider.DeleteKept(ctx, kept) })
}

func (v *volume) Kept(ctx context.Context) ([]provider.KeptDisk, error) {
	return callWithResult(ctx, "list kept disks", func() ([]provider.KeptDisk, error) {
		if v.hidden {
			return nil, provider.ErrStorageUnavailable
		}
		return v.KeptDisks(), nil
	})
}

// If a new guest was created from a retained disk, inherit gives the guest that disk's contents.
func (v *volume) inherit(name string) {
	g, previous := v.disks[name], v.kept[name]
	if previous == nil {
		if v.center.undeletes[g.award] {
			v.center.violate("C6: %s has a new disk instead of a kept one", g)
		}
		return
	}
	g.previous, g.hostKey, g.userData, g.store = previous, previous.hostKey, previous.userData, previous.store
	delete(v.kept, name)
}

// checkKeptDisks checks invariants C6 and C7 (see oracle) after a provider call.
func (v *volume) checkKeptDisks() {
	c := v.center
	for _, name := range slices.Sorted(maps.Keys(v.kept)) {
		g := v.kept[name]
		i := slices.IndexFunc(v.KeptDisks(), func(kept provider.KeptDisk) bool { return kept.Plan.Guests[0].Name == name })
		if i >= 0 {
			g.wasKept = true
			continue
		}
		c.note("  the disk of %s is destroyed", g)
		delete(v.kept, name)
		first := g.first()
		first.destroyed, first.discarded = true, first.discarded || g.broken
		c.checkPromise(first)
		if !g.wasKept && c.hasData(g) {
			c.checkWritesStored(g)
		}
		optedOut := c.hasData(g) && c.data.keepsNoDisk
		if !g.wasKept && !first.discarded && g.userData != "" && !isJob(c.requests[g.userData].deployment) && !optedOut {
			c.violate("C7: the disk of %s is not kept", g)
		}
	}
	owners := map[string]provider.Ref{}
	for _, g := range c.disks {
		seen, _ := v.Provider.Observe(direct, g.ref) // the fake cannot fail here
		if g.center != c || len(seen.Guests) == 0 {
			continue
		}
		if other, taken := owners[seen.Guests[0].Name]; taken && other != g.ref {
			c.violate("C6: %s shares its disk with %s", g, other.Name)
		}
		owners[seen.Guests[0].Name] = g.ref
	}
}

// notePromise stores a receipt's keptUntil time, until which the host promises to keep the disk.
func (c *chain) notePromise(rkey string, receipt map[string]any) {
	until, _ := receipt["keptUntil"].(string)
	at, err := time.Parse(time.RFC3339, until)
	if err != nil {
		return
	}
	id := receipt["disk"].(map[string]any)["id"]
	i := slices.IndexFunc(c.disks, func(g *disk) bool { return g.ref.Identity == id })
	if i < 0 {
		c.violate("C7: receipt %s keeps the disk %s, which never existed", rkey, id)
	}
	if first := c.disks[i]; at.After(first.promised) {
		first.promised = at
		c.checkPromise(first)
	}
}

func (c *chain) checkPromise(first *disk) {
	if first.destroyed && !first.discarded && c.now.Before(first.promised) {
		c.violate("C7: the disk of %s does not exist, and is promised until %s", first, first.promised)
	}
}

// discard models `kubectl infra kept-disks --delete`.
func (h *center) discard(g *disk) {
	h.note("%s deletes the disk of %s", short(h.pds.did), g)
	g.first().discarded = true
	h.offer = h.offer.DeepCopy()
	metav1.SetMetaDataAnnotation(&h.offer.ObjectMeta, hostingv1.AnnotationDeleteKeptDisks, g.ref.Identity)
	h.keeper.enqueue(hosting.KeptKey("model"))
}

// keptDisks models `kubectl infra undelete` without arguments.
func (s *site) keptDisks() []recovery.KeptDisk {
	if s.server.stopped {
		return nil
	}
	disks, _ := s.recoveryAccount().KeptDisks(direct, s.hosts(), s.contractList(), "", s.now) // During an outage, the list is empty.
	return disks
}

func (s *site) hosts() recovery.Hosts { return &network{world: s.world, places: map[string]place{}} }

// undelete models `kubectl infra undelete`. If the deployment is missing and its name
// starts with "private", the method first creates the deployment.
func (s *site) undelete(award, name, contractName string) error {
	account := s.recoveryAccount()
	kept, err := account.KeptDisk(direct, s.hosts(), s.contractList(), award, s.now)
	if err != nil {
		return err
	}
	if s.views[name] == nil && isPrivate(name) {
		if err := s.create(name, v1alpha1.ContractStaged, "", []string{contractName}); err != nil {
			return err
		}
	}
	v, err := s.read(name)
	if err != nil || v.stamp.Held {
		return errRefused
	}
	if v.Status.Record != nil {
		if err := account.CheckExecutor(direct, v.Status.Record.URI); err != nil {
			return err
		}
	}
	i := slices.IndexFunc(v.Spec.Contracts, func(c v1alpha1.Contract) bool { return c.Name == contractName })
	final := slices.ContainsFunc(v.Status.Contracts, func(c v1alpha1.ContractStatus) bool {
		return c.Name == contractName && (c.Phase == v1alpha1.ContractPhaseReleased || c.Phase == v1alpha1.ContractPhaseFailed)
	})
	if i < 0 || v.Spec.Contracts[i].State == v1alpha1.ContractRequested && !final {
		return errRefused // The real command would require --replace.
	}
	cc, err := lifecycle.Undeletion(account, repo, kept, v.Deployment, contractName, s.contractList(), s.now)
	if err != nil {
		return err
	}
	s.note("%s: user undeletes %s as %s/%s, with award %s", s.name, award, name, contractName, keyOf(cc))
	s.undeletes[keyOf(cc)] = true
	s.must(s.contracts.create(direct, cc))
	edits := v.Spec.Contracts[i].State != v1alpha1.ContractRequested
	if edits {
		err = s.setState(name, contractName, v1alpha1.ContractRequested)
	}
	s.adopted(keyOf(cc), s.views[name].Deployment, contractName)
	if edits && err == nil && v.Spec.Contracts[i].Replace == v1alpha1.ReplaceOnChange {
		s.revoked[name+"/"+contractName] = s.tick() // Unlike the command, setState also changes the user data.
	}
	return err
}

// undeleteCommand undeletes a random kept disk. Sometimes a host first deletes one of its kept
// disks.
func undeleteCommand(c *chain) {
	s := choose(c, c.sites...)
	if h := choose(c, c.centers...); len(h.volume.kept) > 0 && c.oneIn(8) {
		h.discard(choose(c, sortedValues(h.volume.kept)...))
	}
	disks := s.keptDisks()
	if len(disks) == 0 {
		return
	}
	kept := choose(c, disks...)
	if _, key := market.SplitURI(kept.Subject.Record); c.oneIn(4) || s.undelete(kept.Key, key.RKey, kept.Subject.Contract) != nil {
		_ = s.undelete(kept.Key, fmt.Sprint("private-undeleted", s.tick()), "a")
	}
}

// The invariants must hold when users undelete guests between the other steps.
func TestChainWithUndelete(t *testing.T) {
	t.Parallel()
	for seed := *chainFirst; seed < *chainFirst+max(1, *chainSeeds/2); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { checkSchedule(t, seed, scheduleWithUndelete(seed)) })
	}
}

func scheduleWithUndelete(seed uint64) (s schedule) {
	for i, next := range newSchedule(seed) {
		if i%4 == 2 {
			s = append(s, step{undeleteCommand, next.seed})
		}
		s = append(s, next)
	}
	return s
}

func (s *site) expectUndeleted(previous *disk, name string) *disk {
	s.must(s.undelete(previous.award, name, "a"))
	s.expectState(name, v1alpha1.ContractPhaseDeployed, "")
	g := s.disks[len(s.disks)-1]
	s.expect("the guest has the kept disk", g.previous, previous)
	return g
}

func TestChainDiskOfAnAbsentRequesterIsKeptForAWeek(t *testing.T) {
	t.Parallel()
	scenario(t, 3, func(c *chain, s *site) {
		g := s.deploy("web", "")
		c.revoked["web"] = c.tick() // A provider's notice counts as an instruction.
		s.stop()
		for !g.deleted {
			c.settle(6 * time.Hour)
		}
		promised := g.promised
		c.expect("kept for more than six days", promised.Sub(c.now) > 6*day, true)
		s.restart()
		s.expectState("web", v1alpha1.ContractPhaseFailed, "")

		g = s.expectUndeleted(g, "private-first")
		c.must(s.remove("private-first")) // This keeps the disk for a day, and must not shorten the week.
		c.settle(5 * day)
		s.expectUndeleted(g, "web")
	})
}

func TestChainKeptDiskExpires(t *testing.T) {
	t.Parallel()
	scenario(t, 1, func(c *chain, s *site) {
		g := s.deploy("web", "")
		c.must(s.remove("web"))
		c.until(func() bool { return g.deleted })
		g.center.restart() // The bidder must learn keptUntil from the ledger.
		c.settle(23 * time.Hour)
		c.expect("listed", len(s.keptDisks()), 1)
		c.expect("destroyed within a day", g.destroyed, false)
		c.settle(2 * time.Hour)
		c.expect("destroyed after a day", g.destroyed, true)
		c.expect("listed", len(s.keptDisks()), 0)
	})
}

func TestChainFailedUndeleteKeepsTheDiskAndRentsNothing(t *testing.T) {
	t.Parallel()
	scenario(t, 3, func(c *chain, s *site) {
		g := s.deploy("web", v1alpha1.ReplaceOnFailure)
		g.powerOff(0)
		s.expectState("web", v1alpha1.ContractPhaseReleased, "")
		c.dropGuestReplies = true
		c.must(s.undelete(g.award, "web", "a"))
		c.settle(time.Hour)
		s.expectState("web", v1alpha1.ContractPhaseReleased, "")
		c.dropGuestReplies = false
		s.expectUndeleted(c.disks[1], "web")
	})
}

func TestChainUndeletedGuestSurvivesRestores(t *testing.T) {
	t.Parallel()
	scenario(t, 2, func(c *chain, s *site) {
		g := s.deploy("web", "")
		running, host := s.backUp(), g.center.backUp()
		c.must(s.setState("web", "a", v1alpha1.ContractStaged))
		c.settle(time.Minute)
		g = s.expectUndeleted(g, "web")
		g.center.restore(host)
		s.restore(running)
		c.settle(afterRecovery)
		c.must(s.adopt(g.award, "web", "a"))
		s.expectState("web", v1alpha1.ContractPhaseDeployed, "")
	})
}
