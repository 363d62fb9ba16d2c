package providertest

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// RunKeep runs the suite for a provider that implements [provider.Keeper]. It calls harness once for each test.
// Harness.Disks is required.
func RunKeep(t *testing.T, harness func(t *testing.T) Harness) {
	for _, c := range []struct {
		name string
		test func(*keepSuite)
	}{
		{"an undeleted guest has its files and host keys", (*keepSuite).roundTrip},
		{"dropping the precaution does not end a guest that is off", (*keepSuite).precaution},
		{"an undeleted guest inherits its plan and period", (*keepSuite).inherits},
		{"the first call decides whether a disk is kept", (*keepSuite).firstCallDecides},
		{"replayed and stale calls leave the disk alone", (*keepSuite).replays},
		{"only the same tenant gets a disk", (*keepSuite).otherTenants},
		{"one of several concurrent calls gets a disk", (*keepSuite).concurrent},
		{"a pooled guest can be kept, and never replaces a kept disk", (*keepSuite).withPool},
		{"any call can follow an interrupted Keep", (*keepSuite).interruptedKeep},
		{"any call can follow an interrupted Undelete", (*keepSuite).interruptedUndelete},
		{"any call can follow an interrupted DeleteKept", (*keepSuite).interruptedDeleteKept},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := &keepSuite{suite: &suite{t, harness(t)}}
			s.p = s.Provider()
			s.k = s.keeper(s.p)
			c.test(s)
		})
	}
}

// tomorrow is the expiry time of the suite's kept disks. The date does not matter, because the
// controller deletes expired disks, and a provider never does so by itself.
var tomorrow = time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC)

type keepSuite struct {
	*suite
	p     provider.Provider
	k     provider.Keeper
	names int
}

func (s *keepSuite) keeper(p provider.Provider) provider.Keeper {
	s.Helper()
	k, ok := p.(provider.Keeper)
	if !ok || s.Disks == nil {
		s.Fatalf("the suite requires Harness.Disks, and %T must implement provider.Keeper", p)
	}
	return k
}

// unique assigns a new identity to a deployment.
func (s *keepSuite) unique(d *provider.Deployment) {
	s.names++
	d.Identity = fmt.Sprint("guest-", s.names)
	d.Name = d.Identity
}

// created creates a deployment and applies it with token 5. It does not wait for the guest, which
// may never run.
func (s *keepSuite) created(change ...func(*provider.Deployment)) *provider.Deployment {
	s.Helper()
	d := s.deployment(append([]func(*provider.Deployment){s.unique, s.idle}, change...)...)
	s.must(s.apply(s.Context(), s.p, d, 5))
	return d
}

// keep calls Keep for a deployment with token 50, and returns the entry of the kept disk.
func (s *keepSuite) keep(d *provider.Deployment, until time.Time) *provider.KeptDisk {
	s.Helper()
	s.must(s.k.Keep(s.Context(), d.Ref, 50, until))
	disk := s.entry(d)
	if l := s.observe(s.p, d.Ref).Ledger; disk == nil || !l.Deleted || !l.KeptUntil.Equal(disk.KeptUntil) {
		s.Fatalf("after Keep, the entry is %+v and the ledger is %+v, want an entry and a Deleted ledger with the same time", disk, l)
	}
	return disk
}

// entry returns the KeptDisk entry for the disk that last belonged to d, or nil if there is none.
func (s *keepSuite) entry(d *provider.Deployment) *provider.KeptDisk {
	s.Helper()
	disks, err := s.k.Kept(s.Context())
	s.must(err)
	if i := slices.IndexFunc(disks, func(disk provider.KeptDisk) bool { return disk.Ref == d.Ref }); i >= 0 {
		return &disks[i]
	}
	return nil
}

// successor returns a new deployment that requests a kept disk. Its workload and keys are
// placeholders.
func (s *keepSuite) successor(id string, change ...func(*provider.Deployment)) *provider.Deployment {
	return s.deployment(append([]func(*provider.Deployment){s.unique, func(d *provider.Deployment) {
		d.Spec.KeptDisk, d.Spec.SSHAuthorizedKeys, d.Spec.Workloads[0].Name = id, []string{authorizedKey(s.newKey())}, "placeholder"
	}}, change...)...)
}

// undelete calls Undelete with token 5 to assign the kept disk to a deployment. It then copies the
// ledger's plan to the spec, as the controller does.
func (s *keepSuite) undelete(d *provider.Deployment) *provider.Ledger {
	s.Helper()
	s.must(s.k.Undelete(s.Context(), d, 5))
	l := s.observe(s.p, d.Ref).Ledger
	if l == nil || l.Plan == nil || l.KeptDisk != d.Spec.KeptDisk {
		s.Fatalf("after Undelete, the ledger is %+v, want a plan and KeptDisk %q", l, d.Spec.KeptDisk)
	}
	d.Spec.Workloads, d.Spec.SSHAuthorizedKeys = l.Plan.Workloads(), l.Plan.SSHAuthorizedKeys
	l.Plan.Power.CopyTo(d.Spec)
	return l
}

// revive ends a guest with Keep, undeletes its disk into a new deployment, and waits until the
// guest runs again.
func (s *keepSuite) revive(g *powered, power provider.Power) *powered {
	s.Helper()
	next := &powered{suite: s.suite, p: s.p, d: s.successor(s.keep(g.d, tomorrow).ID), key: g.key, token: 5}
	power.CopyTo(next.d.Spec)
	s.undelete(next.d)
	next.set(power)
	next.expect(v1alpha1.GuestRunning, "")
	return next
}

func (s *keepSuite) refused(what string, err error, want string) {
	s.Helper()
	if code, refused := provider.CodeOf(err); !refused || code != want {
		s.Fatalf("%s returned %v, want a RefusedError with code %s", what, err, want)
	}
}

// hasDisks waits until exactly the given disks exist.
func (s *keepSuite) hasDisks(when string, want ...string) {
	s.Helper()
	testwait.Until(s, when, func() error {
		if got := s.Disks(); !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
			return fmt.Errorf("the disks are %q, want %q", got, want)
		}
		return nil
	})
}

func (s *keepSuite) roundTrip() {
	first := s.newPowered()
	first.set(provider.Power{})
	before, disks := first.running(first.p, first.d.Ref, 1)[0], s.Disks()
	s.must(first.run("echo data > /root/kept")) // The guest does not sync the file.
	s.keep(first.d, tomorrow)
	s.gone(s.p, first.d, 50)
	s.nothingLeft("after Keep")

	g := first
	for range 2 { // The second time, the guest has powered itself off.
		g = s.revive(g, provider.Power{StopOnPowerOff: true})
		if after := g.running(g.p, g.d.Ref, 1)[0]; after.Name != before.Name || !slices.Equal(after.SSHHostKeys, before.SSHHostKeys) {
			s.Errorf("the undeleted guest is %+v, want the name and the host keys of %+v", after, before)
		}
		s.must(g.run("grep data /root/kept"))
		g.set(provider.Power{}) // Dropping the precaution takes effect at once.
		g.powerOffFromInside()
		g.expect(v1alpha1.GuestEnded, provider.ReasonPoweredOff)
	}
	s.hasDisks("after two undeletes", disks...)
	s.must(s.p.Delete(s.Context(), g.d.Ref, g.token))
	if l := s.observe(s.p, g.d.Ref).Ledger; !l.KeptUntil.IsZero() || s.entry(g.d) != nil {
		s.Errorf("after Delete, the ledger is %+v and the entry is %+v, want no KeptUntil and no entry", l, s.entry(g.d))
	}
	s.hasDisks("after Delete")
	s.nothingLeft("after Delete")
}

func (s *keepSuite) precaution() {
	g := s.newPowered()
	g.set(provider.Power{})
	g.running(g.p, g.d.Ref, 1)
	g = s.revive(g, provider.Power{StopOnPowerOff: true})
	g.powerOffFromInside()
	g.expect(v1alpha1.GuestStopped, provider.ReasonPoweredOff)
	g.set(provider.Power{})
	g.expect(v1alpha1.GuestStopped, provider.ReasonPoweredOff)
}

func (s *keepSuite) inherits() {
	d := s.created(func(d *provider.Deployment) {
		d.Spec.KeepSeconds, d.Spec.SSHAuthorizedKeys = new(int32(60)), []string{authorizedKey(s.newKey())}
	})
	d.Spec.KeepSeconds = nil
	provider.Power{Suspension: "unpaid", RestartToken: "old"}.CopyTo(d.Spec)
	s.must(s.apply(s.Context(), s.p, d, 5))
	want, disks := *s.observe(s.p, d.Ref).Ledger.Plan, s.Disks()
	disk := s.keep(d, tomorrow)
	if disk.ID != d.Identity || !disk.KeptUntil.Equal(tomorrow) || disk.KeptAt.IsZero() || !reflect.DeepEqual(disk.Plan, &want) {
		s.Errorf("the entry is %+v, want ID %q, both times and the plan %+v", disk, d.Identity, want)
	}

	successor := s.successor(disk.ID, func(d *provider.Deployment) {
		d.Spec.KeepSeconds, d.Spec.OnPowerOff = new(int32(0)), v1alpha1.PowerOffStop
	})
	placeholder := &provider.Deployment{Ref: successor.Ref, Generation: 1, Spec: successor.Spec.DeepCopy()}
	s.refused("Apply before Undelete", s.apply(s.Context(), s.p, placeholder, 1), provider.CodeDiskNotKept)
	want.Power = provider.Power{Suspension: "unpaid", StopOnPowerOff: true}
	l := s.undelete(successor)
	if !reflect.DeepEqual(l.Plan, &want) || !reflect.DeepEqual(l.KeepSeconds, new(int32(60))) || l.Generation != 0 || l.Applied {
		s.Errorf("after Undelete, the ledger is %+v with the plan %+v, want KeepSeconds 60, no Generation, Applied false and %+v", l, l.Plan, want)
	}
	s.refused("Apply of the placeholder", s.apply(s.Context(), s.p, placeholder, 5), provider.CodeDiskNotKept)
	placeholder.Spec.KeptDisk = ""
	s.refused("Apply without spec.keptDisk", s.apply(s.Context(), s.p, placeholder, 5), provider.CodeDiskNotKept)
	s.must(s.apply(s.Context(), s.p, successor, 5))
	if g := s.observe(s.p, successor.Ref).Guests[0]; g.Phase != v1alpha1.GuestStopped || len(g.Endpoints) == 0 {
		s.Errorf("the suspended guest is %+v, want phase Stopped and its endpoints", g)
	}
	if again := s.keep(successor, tomorrow.Add(-time.Hour)); again.ID != disk.ID || !again.KeptUntil.Equal(tomorrow) {
		s.Errorf("after a second Keep with an earlier time, the entry is %+v, want ID %q and time %s", again, disk.ID, tomorrow)
	}
	s.hasDisks("after a second Keep", disks...)
}

func (s *keepSuite) firstCallDecides() {
	deleted, several, neverApplied := s.created(), s.created(replicas(2)), s.deployment(s.unique)
	s.must(s.p.Delete(s.Context(), deleted.Ref, 5))
	refused := s.successor("unknown")
	s.refused("Undelete of an unknown disk", s.k.Undelete(s.Context(), refused, 5), provider.CodeDiskNotKept)
	for _, d := range []*provider.Deployment{deleted, several, neverApplied, refused} {
		s.must(s.k.Keep(s.Context(), d.Ref, 6, tomorrow))
		s.gone(s.p, d, 6)
		if l := s.observe(s.p, d.Ref).Ledger; !l.KeptUntil.IsZero() || s.entry(d) != nil {
			s.Errorf("without a disk to keep, the ledger is %+v and the entry is %+v, want no KeptUntil and no entry", l, s.entry(d))
		}
	}
	s.hasDisks("after Keep had no disk to keep")

	d := s.created()
	s.keep(d, tomorrow)
	s.must(s.p.Delete(s.Context(), d.Ref, 50))
	disk := s.keep(d, tomorrow.Add(time.Hour))
	if !disk.KeptUntil.Equal(tomorrow) {
		s.Errorf("a second Keep changed the time to %s, want %s", disk.KeptUntil, tomorrow)
	}
	s.must(errors.Join(s.k.DeleteKept(s.Context(), disk), s.k.DeleteKept(s.Context(), disk)))
	s.refused("Undelete after DeleteKept", s.k.Undelete(s.Context(), s.successor(disk.ID), 5), provider.CodeDiskNotKept)
	s.hasDisks("after DeleteKept")
}

func (s *keepSuite) replays() {
	d := s.created()
	disks := s.Disks()
	if err := s.k.Keep(s.Context(), d.Ref, 4, tomorrow); !errors.Is(err, provider.ErrStaleToken) || s.observe(s.p, d.Ref).Ledger.Deleting {
		s.Fatalf("Keep with a stale token returned %v, want ErrStaleToken and no deletion", err)
	}
	disk := s.keep(d, tomorrow)
	late := s.successor(disk.ID)
	s.must(s.p.Delete(s.Context(), late.Ref, 5))
	if err := s.k.Undelete(s.Context(), late, 4); !errors.Is(err, provider.ErrStaleToken) {
		s.Errorf("Undelete with a stale token returned %v, want ErrStaleToken", err)
	}
	s.refused("Undelete after Delete", s.k.Undelete(s.Context(), late, 5), provider.CodeIdentityUsed)

	replay := func() {
		s.Helper()
		s.must(errors.Join(s.p.Delete(s.Context(), d.Ref, 50), s.k.Keep(s.Context(), d.Ref, 50, tomorrow), s.k.DeleteKept(s.Context(), disk)))
		s.hasDisks("after replayed calls", disks...)
	}
	successor := s.successor(disk.ID)
	s.undelete(successor)
	replay()
	s.must(s.apply(s.Context(), s.p, successor, 5))
	replay()
	if l, g := s.undelete(successor), s.firstGuest(s.p, successor.Ref); !l.Applied || g.DiskLost || s.entry(d) != nil {
		s.Errorf("after replayed calls, the ledger is %+v and the guest is %+v, want Applied true, a disk and no entry", l, g)
	}
	s.keep(successor, tomorrow)
	replay()
	s.refused("a replayed Undelete after Keep", s.k.Undelete(s.Context(), successor, 50), provider.CodeIdentityUsed)
	s.keep(successor, tomorrow)
}

func (s *keepSuite) otherTenants() {
	d := s.created()
	disk := s.keep(d, tomorrow)
	withGuest := s.created()
	withGuest.Spec.KeptDisk = disk.ID
	for name, successor := range map[string]*provider.Deployment{
		"another tenant":            s.successor(disk.ID, func(d *provider.Deployment) { d.Tenant = "did:web:b.example.com" }),
		"another workspace":         s.successor(disk.ID, func(d *provider.Deployment) { d.Workspace = "red" }),
		"another region":            s.successor(disk.ID, func(d *provider.Deployment) { d.Region = "elsewhere" }),
		"an invalid ID":             s.successor("../default/" + disk.ID),
		"a disk that is in use":     s.successor(withGuest.Identity),
		"a deployment with a guest": withGuest,
	} {
		s.refused("Undelete for "+name, s.k.Undelete(s.Context(), successor, 5), provider.CodeDiskNotKept)
	}
	// Another workspace may use the same identity.
	twin := s.created(func(twin *provider.Deployment) { twin.Workspace, twin.Identity = "red", d.Identity })
	s.must(s.k.DeleteKept(s.Context(), s.keep(twin, tomorrow)))
	s.undelete(s.successor(disk.ID))
}

func (s *keepSuite) concurrent() {
	const calls = 4
	disk, results := s.keep(s.created(), tomorrow), make(chan error, calls)
	for range calls {
		k, successor := s.keeper(s.Provider()), s.successor(disk.ID)
		go func() { results <- k.Undelete(s.Context(), successor, 1) }()
	}
	codes := make([]string, calls)
	for i := range codes {
		codes[i], _ = provider.CodeOf(<-results)
	}
	slices.Sort(codes)
	if want := append([]string{""}, slices.Repeat([]string{provider.CodeDiskNotKept}, calls-1)...); !slices.Equal(codes, want) {
		s.Errorf("concurrent Undelete calls returned the codes %q, want %q", codes, want)
	}
}

func (s *keepSuite) withPool() {
	pool := &poolSuite{s.suite}
	if _, ok := s.p.(provider.Pooler); !ok {
		s.Skip("the provider does not implement provider.Pooler")
	}
	if _, err := pool.setPool(s.p, 1); errors.Is(err, provider.ErrPoolUnsupported) {
		s.Skip("the provider's configuration does not allow a pool")
	}
	pool.fill(1)
	g, disks := pool.contract("pooled"), s.Disks()
	g.set(provider.Power{})
	before := g.running(g.p, g.d.Ref, 1)[0]
	s.hasDisks("after the hand-over", disks...)
	s.must(g.run("echo data > /root/kept"))
	s.keep(g.d, tomorrow)
	pooled := pool.fill(1)
	g = s.revive(g, provider.Power{})
	if after := g.running(g.p, g.d.Ref, 1)[0]; !slices.Equal(after.SSHHostKeys, before.SSHHostKeys) {
		s.Errorf("the undeleted guest has the host keys %q, want %q", after.SSHHostKeys, before.SSHHostKeys)
	}
	s.must(g.run("grep data /root/kept"))
	if status, err := pool.setPool(s.p, 1); err != nil || status.Ready != 1 || !slices.Contains(pool.guests(), pooled[0]) {
		s.Errorf("after an undelete, SetPool returned %+v and %v, want the ready guest %q", status, err, pooled)
	}
	pool.cleanUp("after the undeleted guest was deleted", g)
}
