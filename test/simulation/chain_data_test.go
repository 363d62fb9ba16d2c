package simulation

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/atproto/reserve"
	"socialweb.computer/infra-apiserver/internal/controller/requester"
	"socialweb.computer/infra-apiserver/internal/lifecycle"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/registry/socialweb/deployment"
)

// In this test, a contract with data is moved, rolled back and released under random faults. The
// invariants in chain_datainvariants_test.go must hold.
func TestChainWithData(t *testing.T) {
	t.Parallel()
	for seed := *chainFirst; seed < *chainFirst+max(1, *chainSeeds/4); seed++ {
		checkSchedule(t, seed, newDataSchedule(seed))
	}
}

func TestFailoverDuringMoveHasOneActiveGuest(t *testing.T) {
	t.Parallel()
	checkSchedule(t, 54, newDataSchedule(54))
}

func TestClaimAsksPredecessorDespiteStaleProbe(t *testing.T) {
	t.Parallel()
	checkSchedule(t, 315, newDataSchedule(315)) // The status shows an unreachable guest.
	checkSchedule(t, 56, newDataSchedule(56))   // The status shows a stopped guest.
}

func TestStoreIsRestoredAfterALoss(t *testing.T) {
	t.Parallel()
	checkSchedule(t, 171, newDataSchedule(171))
}

func TestRestoredStoreDoesNotReleaseServingStandby(t *testing.T) {
	t.Parallel()
	checkSchedule(t, 335, newDataSchedule(335))
}

func TestEditDuringClaimKeepsGuest(t *testing.T) {
	t.Parallel()
	checkSchedule(t, 85, newDataSchedule(85))
}

// A PDS rollback puts the deployment on hold for three days. Backups continue, and none is pruned.
func TestChainHoldKeepsBackups(t *testing.T) {
	t.Parallel()
	dataScenario(t, func(c *chain, s *site) {
		dump := c.alice.backUp()
		s.deploy(dataInfra, v1alpha1.ReplaceOnChange)
		c.alice.rollBack(dump, false)
		s.expectState(dataInfra, v1alpha1.ContractPhaseDeployed, v1alpha1.ReasonRepositoryRolledBack)
		c.settle(3 * day)
		c.expect("the newest backup is recent", c.now.Sub(c.data.newest.Time) < day, true)
	})
}

// A contract with backups is staged and requested while its storage is wrong. It gets no guest until
// the storage is corrected.
func TestChainWrongStorageYieldsNoEmptyGuest(t *testing.T) {
	t.Parallel()
	dataScenario(t, func(c *chain, s *site) {
		s.deploy(dataInfra, "")
		c.must(s.setState(dataInfra, "a", v1alpha1.ContractStaged))
		s.expectState(dataInfra, v1alpha1.ContractPhaseStaged, "")
		c.data.wrongStorage = true
		c.must(s.setState(dataInfra, "a", v1alpha1.ContractRequested))
		s.expectState(dataInfra, v1alpha1.ContractPhaseRequesting, "")
		c.expect("Restored", conditionOf(s.views[dataInfra].Status.Conditions, v1alpha1.ConditionRestored).Reason, v1alpha1.ReasonRepositoryMissing)
		c.expect("guests created", len(c.disks), 1)
	})
}

// A guest's host and the host's PDS die, and never confirm the release. Another host must serve the
// newest backup while both are still down.
func TestChainFailsOverFromDeadHost(t *testing.T) {
	t.Parallel()
	dataScenario(t, func(c *chain, s *site) {
		g := s.deploy(dataInfra, v1alpha1.ReplaceOnFailure)
		c.settle(5 * time.Hour)
		g.die()
		g.center.pds.setDown(true)
		s.expectFailover(g)
		g.center.restart()
	})
}

// A guest's host dies, and a restored store then adopts the guest. The contract must fail over.
func TestChainFailsOverFromAdoptedGuest(t *testing.T) {
	t.Parallel()
	dataScenario(t, func(c *chain, s *site) {
		c.must(s.apply(dataInfra, v1alpha1.ReplaceOnFailure, "a"))
		dump := s.backUp()
		c.settle(5 * time.Hour)
		g := c.disks[0]
		g.die()
		s.restore(dump)
		c.settle(time.Hour)
		c.must(s.adopt(g.award, dataInfra, "a"))
		s.expectFailover(g)
		g.center.restart()
	})
}

// die stops a guest and the controllers of its host.
func (g *disk) die() {
	g.dead, g.center.bidder.stopped, g.center.hosting.stopped, g.center.keeper.stopped = true, true, true, true
}

// expectFailover checks that a dead guest is kept for most of an hour, and that another host then serves
// the newest backup.
func (s *site) expectFailover(dead *disk) {
	rows := s.data.rows
	moveAdvances(s.chain)
	s.settle(50 * time.Minute)
	s.expect("guests before the deadline", len(s.disks), 1)
	s.settle(30 * time.Minute)
	s.expectState(dataInfra, v1alpha1.ContractPhaseDeployed, "")
	next := s.data.owner
	s.expect("another host serves", next.center != dead.center && next.serves(), true)
	s.expect("the new guest has the rows", len(rows) > 0 && len(missing(rows, next.rows)) == 0, true)
}

// The store is restored to just before a guest's claim, and the guest is released before the backup
// controller runs. The newest backup must contain the guest's last row.
func TestChainRestoredStoreTakesFinalBackup(t *testing.T) {
	t.Parallel()
	dataScenario(t, func(c *chain, s *site) {
		c.must(s.apply(dataInfra, "", "a"))
		c.until(func() bool { return len(s.contracts.items) > 0 && s.contractList()[0].Status.Receipt != nil })
		dump := s.backUp()
		s.expectState(dataInfra, v1alpha1.ContractPhaseDeployed, "")
		g := c.disks[0]
		c.writeRow(g)
		s.restore(dump)
		s.backups.stopped = true
		c.settle(time.Second)
		c.must(s.setState(dataInfra, "a", v1alpha1.ContractStaged))
		c.settle(time.Minute)
		s.restartControllers()
		c.settle(time.Minute)
		c.expect("deleted", g.deleted, true)
		c.expect("lost rows", len(missing(g.rows, c.data.rows)), 0)
	})
}

// dataScenario runs a script, and then finishes in the same way as a random schedule with data.
func dataScenario(t *testing.T, script func(c *chain, s *site)) {
	t.Helper()
	if failure, history := simulate(func(c *chain) {
		script(c, c.sites[0])
		c.recoverData()
	}); failure != "" {
		t.Errorf("%s\n%s", failure, strings.Join(history, "\n"))
	}
}

func newDataSchedule(seed uint64) schedule {
	random := rand.New(rand.NewPCG(seed, 3))
	actions := []func(*chain){dataCommand, dataCommand, startMove, startMove, dataFault, dataFault, followMessages, operatorCommand, disturb, dataTimePasses}
	for range random.IntN(3) {
		actions = append(actions, disasters[random.IntN(len(disasters))])
	}
	s := schedule{{dataCommand, random.Uint64()}, {dataTimePasses, random.Uint64()}}
	for range 20 {
		s = append(s, step{actions[random.IntN(len(actions))], random.Uint64()}, step{moveAdvances, random.Uint64()})
	}
	return append(s, step{(*chain).recoverData, random.Uint64()}).withSleep(seed)
}

// moveAdvances often stops the controllers at a change of a role, so that the next fault or command
// arrives in the middle of a move.
func moveAdvances(c *chain) {
	for _, s := range c.sites {
		for _, cc := range (backupAPI{s}).Sharing(workspace, dataRepository) {
			s.requester.enqueue(requester.Key{Workspace: workspace, Name: cc.Name}) // A probe reports each change.
		}
	}
	if c.oneIn(3) {
		controllersWork(c)
		return
	}
	flaky := c.oneIn(4)
	for changes, calls := c.roleChanges, 0; c.roleChanges == changes && calls < 400; calls++ {
		c.interleave(1, flaky)
	}
	c.interleave(c.random.IntN(40), flaky)
}

func dataTimePasses(c *chain) {
	c.settle(choose(c, time.Minute, 15*time.Minute, 2*time.Hour, 26*time.Hour))
}

// addData gives a new deployment's contract data, and enables failover.
func (s *site) addData(d *lifecycle.Deployment) {
	c := &d.Spec.Contracts[0]
	c.Data = &v1alpha1.ContractData{Paths: []string{"/srv"}, EverySeconds: new(int32(4 * 3600)), KeepDays: new(int32(1))}
	if s.data.keepsNoDisk {
		c.KeepSeconds = new(int32(0))
	}
	for _, h := range s.centers {
		c.BidderDIDs = append(c.BidderDIDs, h.pds.did)
	}
	d.Spec.Backups = []v1alpha1.ContractBackup{{Contract: c.Name, Recipient: c.BackupRecipient()}}
	d.Spec.ReplaceUnreachableAfterSeconds = new(int32(3600))
}

// agreeTo does what the server does when an API write changes a contract with data.
func agreeTo(obj object) {
	if obj.GetName() == dataInfra {
		_, spec := deployment.SpecOf(obj)
		spec.Backups = []v1alpha1.ContractBackup{{Contract: "a", Recipient: obj.(*v1alpha1.Infra).Spec.Contracts[0].BackupRecipient()}}
	}
}

// editData edits the contract through the API, which also agrees to it.
func (s *site) editData(what string, edit func(*v1alpha1.Contract)) error {
	v, err := s.read(dataInfra)
	if err != nil || v.stamp.Held {
		return errRefused
	}
	next := v.clone()
	_, spec := deployment.SpecOf(next)
	edit(&spec.Contracts[0])
	agreeTo(next)
	next.SetGeneration(v.Generation + 1)
	if len(s.kindOf(dataInfra).ValidateUpdate(next, v.obj)) > 0 {
		return errRefused
	}
	s.note("%s: user %s", s.name, what)
	return s.push(next, v.stamp, reserve.Edit)
}

func (s *site) resize(name string) error {
	return s.editData("sets vmName to "+name, func(c *v1alpha1.Contract) { c.VMName = name })
}

// current returns the ComputeContract of the first entry, or nil.
func (s *site) current(entries []v1alpha1.ContractRequest) *contract {
	if len(entries) == 0 {
		return nil
	}
	return s.contracts.items[entries[0].ComputeContract]
}

func (s *site) annotate(cc *contract, key, value string) {
	s.must(s.contracts.patch(direct, cc, func(cc *contract) { metav1.SetMetaDataAnnotation(&cc.ObjectMeta, key, value) }))
}

// abortMove models `kubectl infra move --abort`.
func (s *site) abortMove() {
	v := s.views[dataInfra]
	if v == nil || s.server.stopped || len(v.Status.Replacements) == 0 || v.Status.Replacements[0].Superseded || s.guestOf(s.current(v.Status.Requests)) == nil {
		return
	}
	s.note("%s: user aborts the move", s.name)
	old := s.current(v.Status.Requests)
	s.guestOf(old).mayDiscard = true
	if next := s.guestOf(s.current(v.Status.Replacements)); next != nil {
		next.aborted = true
	}
	s.annotate(old, v1alpha1.AnnotationAbortMove, v.Status.Replacements[0].ComputeContract)
}

func dataCommand(c *chain) {
	s := choose(c, c.sites...)
	switch n := c.random.IntN(12); {
	case s.views[dataInfra] == nil:
		_ = s.apply(dataInfra, choose(c, v1alpha1.ReplaceOnChange, v1alpha1.ReplaceOnChange, v1alpha1.ReplaceOnChange, v1alpha1.ReplaceOnFailure), "a")
	case n < 4:
		userCommand(c, dataInfra)
	case n < 6:
		s.abortMove()
	case n < 8:
		_ = s.resize("")
	case n < 9:
		_ = s.setPower(dataInfra, choose(c, v1alpha1.PowerStopped, v1alpha1.PowerRunning), "")
	case c.data.owner != nil:
		// Backup IDs are random, so the history shows only the position.
		all := c.snapshots()
		i := c.random.IntN(len(all))
		from := choose(c, all[i].ID.String(), all[i].ID.String(), "0123abcd", v1alpha1.FromNone)
		_ = s.editData(fmt.Sprintf("restores backup %d (%d digits)", i, len(from)), func(c *v1alpha1.Contract) { c.Data.From = from })
	}
}

// startMove edits the contract, or lets a host announce the end of a guest.
func startMove(c *chain) {
	if guests := c.running(); len(guests) > 0 && c.oneIn(3) {
		choose(c, guests...).evict(choose(c, 10*time.Minute, time.Hour, day))
		return
	}
	_ = choose(c, c.sites...).resize(choose(c, "small", "large", "huge"))
}

func dataFault(c *chain) {
	guests := c.running()
	switch n := c.random.IntN(12); {
	case n == 0:
		c.note("the storage is down")
		c.data.storageDown.Store(true)
	case n == 1 && c.data.owner != nil:
		c.note("the storage is wrong")
		c.data.wrongStorage = true
	case n < 4:
		c.endOutages()
	case n == 4:
		c.note("the next user data fails")
		c.data.failUserData = true
	case len(guests) == 0:
	case n == 5:
		g := choose(c, guests...)
		c.note("the host of %s dies", g)
		g.dead = true
	case n == 6:
		guestEnds(c)
	case n == 7:
		choose(c, guests...).setEviction(nil)
	default:
		g := choose(c, guests...)
		c.note("%s reboots", g)
		g.escaped = g.escaped || g.fenceID != "" || g.programsEnded
		g.reboot()
	}
}

// lacksFailover reports whether the contract has lost its guest and gets no new one by itself. That
// happens in a store that has only the record.
func (s *site) lacksFailover(v *view) bool {
	cc := s.current(v.Status.Requests)
	if cc == nil {
		return v.Status.Phase == v1alpha1.PhaseDegraded
	}
	return v.Spec.ReplaceUnreachableAfterSeconds == nil && slices.ContainsFunc(s.disks, func(g *disk) bool {
		return g.dead && (g == s.guestOf(cc) || cc.Status.AuthorityID != "" && g.award == keyOf(cc))
	})
}

// followMessages applies the remedy that the conditions of the Infra name.
func followMessages(c *chain) {
	for _, s := range c.sites {
		s.followReleases()
		v := s.views[dataInfra]
		if v == nil || s.server.stopped {
			continue
		}
		reason := func(kind string) string { return conditionOf(v.Status.Conditions, kind).Reason }
		declared, next := &v.Spec.Contracts[0], s.guestOf(s.current(v.Status.Replacements))
		switch old := s.current(v.Status.Requests); {
		case len(v.Spec.Backups) == 0 || v.Spec.Backups[0].Recipient != declared.BackupRecipient():
			_ = s.editData("agrees", func(*v1alpha1.Contract) {})
		case declared.PowerState == v1alpha1.PowerStopped:
			_ = s.setPower(dataInfra, v1alpha1.PowerRunning, "")
		case reason(v1alpha1.ConditionMoving) == v1alpha1.ReasonMoveAborted:
			s.annotate(old, v1alpha1.AnnotationAbortedMove, "")
		case reason(v1alpha1.ConditionRestored) == v1alpha1.ReasonBackupNotFound && declared.Data.From != "":
			_ = s.editData("removes data.from", func(c *v1alpha1.Contract) { c.Data.From = "" })
		case strings.Contains(conditionOf(v.Status.Conditions, v1alpha1.ConditionMoving).Message, " --force`"):
			s.steer(v1alpha1.AnnotationForceMove)
		case reason(v1alpha1.ConditionMoving) == v1alpha1.ReasonMoveFailed && len(v.Status.Data) > 0 && v.Status.Data[0].Previous != nil && len(v.Status.Replacements) == 0,
			strings.Contains(conditionOf(v.Status.Conditions, v1alpha1.ConditionMoving).Message, "choose the backup for the next guest"):
			_ = s.editData("returns to the previous guest", func(spec *v1alpha1.Contract) {
				spec.Data.From, spec.Data.RestoreToken = v.Status.Data[0].Previous.Backup, strconv.Itoa(c.tick())
			})
		case reason(v1alpha1.ConditionMoving) == v1alpha1.ReasonMoveFailed && old != nil && old.Spec.DataRole == v1alpha1.DataFenced,
			next != nil && next.dead && s.current(v.Status.Replacements).Spec.DataRole == v1alpha1.DataActive:
			s.abortMove()
		case reason(v1alpha1.ConditionMoving) == v1alpha1.ReasonAborting && v.Status.States[0].State == v1alpha1.GuestMoveBlocked:
			s.abortMove()
		case reason(v1alpha1.ConditionGuestStopped) == v1alpha1.ReasonPoweredOff && !s.staysSilent(old):
			_ = s.setPower(dataInfra, v1alpha1.PowerRunning, strconv.Itoa(c.tick()))
		case declared.State != v1alpha1.ContractRequested || s.mount.Observer:
		case reason(v1alpha1.ConditionBackedUp) == v1alpha1.ReasonSuperseded, s.lacksFailover(v), s.staysSilent(old),
			slices.Contains([]string{"Over", "Failed", "Changed"}, reason("Stalled")), reason("Stalled") == v1alpha1.ReasonUserDataFailed:
			if s.setState(dataInfra, "a", v1alpha1.ContractStaged) == nil {
				c.settle(time.Minute)
				_ = s.setState(dataInfra, "a", v1alpha1.ContractRequested)
			}
		}
	}
}

// recoverData ends all faults, follows the documented recovery and the messages, and finally deletes
// everything.
func (c *chain) recoverData() {
	c.data.failUserData, c.data.failAfter = false, 0
	for _, g := range c.disks {
		g.hookFails, g.fenceFails = false, false
	}
	c.followRecovery(2 * day)
	for range 4 {
		followMessages(c)
		moveAdvances(c)
		c.settle(3 * time.Hour)
	}
	for _, s := range c.sites {
		s.checkDataServed()
	}
	c.checkProblems()
	c.tearDown()
	if c.data.owner != nil {
		c.expect("D3: the newest backup remains", c.snapshots()[0].ID, c.data.newest.ID)
	}
}
