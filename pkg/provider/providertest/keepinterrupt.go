package providertest

import (
	"fmt"

	"socialweb.computer/infra-apiserver/pkg/provider"
)

// atEachStep runs the callback once for each crash point and each of the given method names. The
// callback must do three things:
//   - Pass a provider call to crash(), which interrupts that call.
//   - Call the provider method whose name is in the argument "next".
//   - Delete all disks and guests.
func (s *keepSuite) atEachStep(following []string, try func(crash func(func(provider.Keeper) error), next, when string)) {
	if s.Interrupt == nil {
		s.Skip("provider calls are atomic, so there is nothing to interrupt")
	}
	for steps, more := 0, true; more; steps++ {
		for _, next := range following {
			when := fmt.Sprintf("after a crash at step %d and then %s", steps, next)
			try(func(call func(provider.Keeper) error) {
				if more = s.Interrupt(steps, func(p provider.Provider) error { return call(s.keeper(p)) }); !more && steps == 0 {
					s.Error("the call completed without any step")
				}
			}, next, when)
			s.hasDisks(when)
			s.nothingLeft(when)
			if disks, err := s.k.Kept(s.Context()); err != nil || len(disks) > 0 || s.Failed() {
				s.Fatalf("%s, Kept returned %+v and %v, want no disks and no earlier failure", when, disks, err)
			}
		}
	}
}

// tryUndelete calls Undelete and reports whether it succeeded. The only error that it allows is
// CodeDiskNotKept.
func (s *keepSuite) tryUndelete(d *provider.Deployment, when string) bool {
	s.Helper()
	err := s.k.Undelete(s.Context(), d, 5)
	if err != nil {
		s.refused(when+", Undelete", err, provider.CodeDiskNotKept)
	}
	return err == nil
}

// recovers checks that a new deployment can undelete the disk and start a guest from it with the
// old host keys. It then deletes the deployment.
func (s *keepSuite) recovers(successor *provider.Deployment, disks []string, when string) {
	s.Helper()
	s.undelete(successor)
	s.must(s.apply(s.Context(), s.p, successor, 5))
	if g := s.firstGuest(s.p, successor.Ref); g.DiskLost || s.entry(successor) != nil {
		s.Errorf("%s, the undeleted guest is %+v, want it to have a disk that is not kept", when, g)
	}
	s.hasDisks(when, disks...)
	s.must(s.p.Delete(s.Context(), successor.Ref, 5))
}

func (s *keepSuite) interruptedKeep() {
	s.atEachStep([]string{"Keep", "Delete", "Undelete", "DeleteKept"}, func(crash func(func(provider.Keeper) error), next, when string) {
		d := s.created()
		disks, successor := s.Disks(), s.successor(d.Identity)
		crash(func(k provider.Keeper) error { return k.Keep(s.Context(), d.Ref, 5, tomorrow) })
		begun, disk := s.observe(s.p, d.Ref).Ledger.Deleting, s.entry(d)
		if begun {
			s.refused(when+", Apply", s.apply(s.Context(), s.p, d, 6), provider.CodeIdentityUsed)
		}
		survives := true
		switch {
		case next == "Delete":
			s.must(s.p.Delete(s.Context(), d.Ref, 6))
			survives = begun
		case next == "Undelete" && s.tryUndelete(successor, when) != (disk != nil):
			s.Errorf("%s, the result of Undelete contradicts the entry %+v", when, disk)
		case next == "DeleteKept" && disk != nil:
			s.must(s.k.DeleteKept(s.Context(), disk))
			survives = false
		}
		s.must(s.k.Keep(s.Context(), d.Ref, 7, tomorrow))
		s.gone(s.p, d, 7)
		if survives {
			s.recovers(successor, disks, when)
		}
	})
}

func (s *keepSuite) interruptedUndelete() {
	following := []string{"Undelete", "Keep", "Delete", "another deployment's Undelete", "DeleteKept"}
	s.atEachStep(following, func(crash func(func(provider.Keeper) error), next, when string) {
		d := s.created()
		disks, disk := s.Disks(), s.keep(d, tomorrow)
		successor, rival := s.successor(disk.ID), s.successor(disk.ID)
		crash(func(k provider.Keeper) error { return k.Undelete(s.Context(), successor, 4) })
		s.refused(when+", Apply of the placeholder", s.apply(s.Context(), s.p, successor, 5), provider.CodeDiskNotKept)
		assigned := s.entry(d) == nil
		switch next {
		case "Undelete":
			s.recovers(successor, disks, when)
		case "Keep":
			s.must(s.k.Keep(s.Context(), successor.Ref, 5, tomorrow.AddDate(0, 0, -1)))
			if again := s.entry(successor); assigned != (again != nil) || assigned && !again.KeptUntil.Equal(tomorrow) {
				s.Errorf("%s, the entry is %+v, want one with the time %s only if the disk was assigned (%t)", when, again, tomorrow, assigned)
			}
			s.recovers(rival, disks, when)
		case "Delete":
			if s.must(s.p.Delete(s.Context(), successor.Ref, 5)); !assigned {
				s.recovers(rival, disks, when)
			}
		case "DeleteKept":
			if s.must(s.k.DeleteKept(s.Context(), disk)); assigned {
				s.recovers(successor, disks, when)
			}
		default:
			if s.tryUndelete(rival, when) == assigned || s.tryUndelete(successor, when) != assigned {
				s.Fatalf("%s, the wrong deployment got the disk, want the first only if the disk was assigned (%t)", when, assigned)
			}
			if assigned {
				successor, rival = rival, successor
			}
			s.must(s.p.Delete(s.Context(), successor.Ref, 5))
			s.recovers(rival, disks, when)
		}
	})
}

func (s *keepSuite) interruptedDeleteKept() {
	s.atEachStep([]string{"DeleteKept", "Undelete"}, func(crash func(func(provider.Keeper) error), next, when string) {
		d := s.created()
		disks, disk := s.Disks(), s.keep(d, tomorrow)
		crash(func(k provider.Keeper) error { return k.DeleteKept(s.Context(), disk) })
		// The controller can delete only the disks that Kept lists. If a partly deleted disk is no
		// longer listed, the provider itself must remove what is left.
		switch successor, listed := s.successor(disk.ID), s.entry(d) != nil; {
		case next == "DeleteKept":
			s.must(s.k.DeleteKept(s.Context(), disk))
		case s.tryUndelete(successor, when) != listed:
			s.Errorf("%s, Undelete contradicts whether the disk was listed (%t)", when, listed)
		case listed:
			s.recovers(successor, disks, when)
		}
	})
}
