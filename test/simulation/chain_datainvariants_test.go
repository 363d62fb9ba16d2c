package simulation

import (
	"slices"
	"strings"
	"sync/atomic"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/backup/repository"
	"socialweb.computer/infra-apiserver/internal/backup/storage"
	"socialweb.computer/infra-apiserver/internal/lifecycle"
	"socialweb.computer/infra-apiserver/internal/testutil/teststorage"
	"socialweb.computer/infra-apiserver/internal/util/authorizedkey"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Only the Infra dataInfra has data. For its guests, these invariants replace C2 and extend C1:
//
//	D1 The newest backup contains every row of the backup before it, unless a user has asked for a
//	   rollback, an abort or a claim. One generation belongs to one guest.
//	D2 A store has at most one Active guest. A restore never touches a configured guest, and a guest
//	   receives its user data only after its claim.
//	D3 A hold stops moves and pruning. The newest backup is never deleted, not even with its Infra.
//	D4 A guest that takes over has every row that the previous guest has acknowledged. The function
//	   mayLoseRows lists the exceptions.
//	D5 If a store knows of backups, wrong or unreachable storage never yields an empty guest.
//	D6 After the faults have ended and a user has followed the messages, one guest serves, has a
//	   current backup, and no move is in progress.
//	D7 Without an instruction, a reachable guest ends only after its successor has been configured.
//	D8 A new guest runs data.prepare before it receives data, and an adopted guest never runs it.
//	D9 Two guests never serve at once. A reboot or a lost store can defeat a fence, so only the scenarios
//	   without those faults check this.
//
// chain_writes_test.go has the invariant for a guest's last writes.
type dataOracle struct {
	storage *teststorage.Memory
	// storageDown makes every operation fail, and wrongStorage shows the controllers an empty location.
	storageDown  atomic.Bool
	wrongStorage bool
	// failUserData makes the user data of the next guest fail.
	failUserData bool
	// private gives dataInfra no record. If recovers is true, a request keeps its user data, and waits for the
	// orphan of the newest backup.
	private, recovers bool
	// exclusive enables D9.
	exclusive  bool
	repository *repository.Repository
	// newest is the newest backup, rows is its content, and owner is the guest that it was taken from.
	newest repository.Snapshot
	rows   []int
	owner  *disk
	// written is the number of the last row.
	written int
	writesOracle
}

const (
	dataInfra      = "db"
	dataRepository = dataInfra + "/a"
)

// dataFacts holds a guest's data, and what the oracle knows about that data.
type dataFacts struct {
	// rows is sorted, because rows are numbered in the order of their writes.
	rows    []int
	fenceID string
	// A killed guest serves again after a reboot. A dead guest never answers again.
	killed, dead, userDataFails     bool
	hookFails, fenceFails, prepared bool
	// programsEnded is true from a last backup until the guest restarts.
	programsEnded bool
	// stopsFirst is true if a user has allowed a move to end this guest first.
	stopsFirst bool
	// claimed is true once the guest has added a backup.
	claimed bool
	// mayDiscard is true if a user has told this guest to continue with its own data. The field aborted
	// is true if a user has aborted the move to this guest.
	mayDiscard, aborted bool
	// unreachable is true once a probe has failed.
	unreachable bool
	// lossReported is true if the guest's release has reported FinalBackupFailed, or had no backups.
	lossReported bool
	// These sequence numbers belong to the last reboot, failed login and restore.
	rebootedAt, missedAt, restoredAt int
	writeFacts
}

func (c *chain) hasData(g *disk) bool {
	return g.userData != "" && c.requests[g.userData].deployment == dataInfra
}

func (g *disk) serves() bool {
	return g.runs() && g.userData != "" && !g.stopped && !g.dead && !g.killed && !g.programsEnded && g.fenceID == ""
}

// writeRow lets a serving guest acknowledge one write.
func (c *chain) writeRow(g *disk) {
	if g != nil && g.serves() {
		c.data.written++
		g.rows = append(slices.Clip(g.rows), c.data.written)
	}
}

func (g *disk) reboot() {
	g.fenceID, g.killed, g.programsEnded, g.rebootedAt = "", false, false, g.center.tick()
}

// missing returns the rows that are in want but not in got.
func missing(want, got []int) []int {
	return slices.DeleteFunc(slices.Clone(want), func(row int) bool {
		_, found := slices.BinarySearch(got, row)
		return found
	})
}

func (c *chain) snapshots() repository.Snapshots {
	if c.data.repository == nil {
		var err error
		c.data.repository, err = repository.Open(direct, storage.Sub(c.data.storage, dataRepository), backupPasswords, repository.Options{Clock: skewed{world: c.world}})
		c.must(err)
	}
	all, err := c.data.repository.Snapshots(direct)
	c.must(err)
	return all
}

// snapshotAdded checks D1 and D4.
func (s *site) snapshotAdded() {
	d, next := &s.data, s.snapshots()[0]
	if next.ID == d.newest.ID {
		return // Two installations wrote at the same time, and the lower generation has lost.
	}
	rows, err := readRows(direct, d.repository, next.Tree)
	s.must(err)
	s.noteStored(rows)
	g := s.disks[slices.IndexFunc(s.disks, func(g *disk) bool { return g.award == authorizedkey.Principal(next.AuthorizedKey) })]
	if g != d.owner || next.Kind == repository.Final {
		s.note("  %s adds a %s backup of generation %d with %d rows", g, next.Kind, next.Generation, len(rows))
	}
	s.writeRow(d.owner)
	instructed := len(next.AppliedFrom) > len(d.newest.AppliedFrom) || g.mayDiscard
	switch lost := missing(d.rows, rows); {
	case g != d.owner && next.Generation <= d.newest.Generation:
		s.violate("D1: %s adds a backup to generation %d, which belongs to %s", g, next.Generation, d.owner)
	case len(lost) > 0 && !instructed:
		s.violate("D1: the backup of %s lacks the rows %v", g, lost)
	case g != d.owner && d.owner != nil && !instructed && len(missing(d.owner.rows, rows)) > 0:
		if d.owner.rowsLost = !d.owner.skipped; !s.mayLoseRows(d.owner, g) {
			s.violate("D4: %s lacks the rows %v of %s", g, missing(d.owner.rows, rows), d.owner)
		}
	}
	g.mayDiscard = g.mayDiscard && g == d.owner
	d.newest, d.rows, d.owner, g.claimed = next, rows, g, true
	g.escaped = g.escaped && g.serves()
}

// mayLoseRows reports whether a new guest may lack rows that no backup contains.
func (s *site) mayLoseRows(old, next *disk) bool {
	var manager *contract
	for _, cc := range s.contracts.items {
		if s.guestOf(cc) == old && cc.Spec.Data != nil && !lifecycle.Finished(cc) {
			manager = cc
		}
	}
	switch {
	case old.broken || old.evicted || old.exitCode != nil || old.lossReported || old.skipped:
		return true // The guest has ended without a plan, the release has reported the loss, or the user has accepted it.
	case manager == nil && old.store != s.incarnation:
		return true // This store does not know the guest.
	case old.rebootedAt == 0:
		return false
	}
	// A reboot ends the fence. The new guest cannot learn of a reboot during its claim, or of one that
	// is followed by an outage.
	return old.rebootedAt > next.restoredAt || old.missedAt > old.rebootedAt || manager == nil
}

// noteDataStatus reports a status write of the backup controller to the oracle.
func (s *site) noteDataStatus(was, is *contract) {
	for _, kind := range []string{v1alpha1.ConditionBackedUp, v1alpha1.ConditionRestored} {
		c := conditionOf(is.Status.Conditions, kind)
		if c.Reason != conditionOf(was.Status.Conditions, kind).Reason {
			s.note("  %s: %s of %s (%.8s) is %s", s.name, kind, is.Name, is.UID, c.Reason)
		}
		if g := s.guestOf(is); g != nil && c.Reason == v1alpha1.ReasonFinalBackupFailed {
			g.lossReported = true
		}
	}
	if g := s.guestOf(is); g != nil {
		g.managedBy, g.managedIn, g.managedAt = lifecycle.HolderUID(is), s.incarnation, s.now
	}
	if is.Status.Data != nil && len(is.Status.Data.Backups) > 0 && s.backupsKnown[lifecycle.HolderUID(is)] == "" {
		s.backupsKnown[lifecycle.HolderUID(is)] = is.UID
	}
}

// checkStartsEmpty checks D5 before the first write to an empty location.
func (s *site) checkStartsEmpty(cc *contract) {
	if cc == nil || cc.Spec.Data == nil || cc.Spec.Data.From == v1alpha1.FromNone || cc.Annotations[v1alpha1.AnnotationClaimBackups] != "" || cc.Annotations[v1alpha1.AnnotationAbortMove] != "" {
		return
	}
	// The UIDs of the simulation increase.
	if first := s.backupsKnown[lifecycle.HolderUID(cc)]; first != "" && first <= cc.UID {
		s.violate("D5: %s starts again in an empty location", cc.Name)
	}
}

func (s *site) checkOneActive() {
	active := slices.DeleteFunc(backupAPI{s}.Sharing(workspace, dataRepository), func(cc *contract) bool {
		v := s.views[dataInfra] // A stale request can create an untracked ComputeContract, which gets no guest.
		return cc.Spec.DataRole != v1alpha1.DataActive || lifecycle.Finished(cc) || cc.Spec.Release || cc.Status.Receipt == nil && (v == nil || !v.Tracks(cc))
	})
	if len(active) > 1 {
		s.violate("D2: %s and %s are both Active", active[0].Name, active[1].Name)
	}
}

// checkRestore is called if a restore reaches a configured guest, which refuses it. Only a store that
// has missed the delivery of the user data may try that.
func (s *site) checkRestore(g *disk) {
	if g.store == s.incarnation && g.claimed {
		s.violate("D2: a backup is restored into %s", g)
	}
}

// dataDelivered checks D2 when a guest with data receives its user data.
func (c *chain) dataDelivered(g *disk) {
	if !g.claimed {
		c.violate("D2: %s receives its user data without a claim", g)
	}
	c.checkExclusive(g)
	g.userDataFails, c.data.failUserData = c.data.failUserData, false
}

// checkExclusive checks D9 when a guest starts to serve. A guest that does not answer SSH may still serve.
func (c *chain) checkExclusive(g *disk) {
	for _, other := range c.running() {
		mayServe := c.hasData(other) && !other.stopped && other.fenceID == ""
		if c.data.exclusive && other != g && mayServe {
			c.violate("D9: %s serves beside %s", g, other)
		}
	}
}

// checkRoleChange checks that a move does not advance after a status write has shown a hold.
func (s *site) checkRoleChange(was, is *contract) {
	starts := was.Spec.DataRole == v1alpha1.DataActive && is.Spec.DataRole == v1alpha1.DataFenced &&
		slices.ContainsFunc(backupAPI{s}.Sharing(workspace, dataRepository), func(cc *contract) bool { return cc.Spec.DataRole == v1alpha1.DataStandby })
	if s.confirmedHold && (starts || was.Spec.DataRole == v1alpha1.DataStandby && is.Spec.DataRole == v1alpha1.DataActive) {
		s.violate("D3: %s becomes %s during a hold", is.Name, is.Spec.DataRole)
	}
}

func (s *site) checkPruning(cc *contract, file string) {
	if strings.HasSuffix(file, s.data.newest.ID.String()) {
		s.violate("D3: the newest backup is deleted")
	}
	if s.views[dataInfra] == nil || cc == nil || cc.Spec.Release {
		s.violate("D3: a backup is deleted after its guest was released")
	}
	if s.confirmedHold && len(s.controller.running)+len(s.controller.queue.failures) == 0 {
		s.violate("D3: a backup is deleted during a hold")
	}
}

// mayEndWithData reports whether D7 permits deleting a guest.
func (c *chain) mayEndWithData(g *disk) bool {
	successor := c.data.owner
	adoptedEmpty := g.userData == "" && successor != nil && slices.ContainsFunc(c.adoptions[g.award], func(r *userRequest) bool { return r.deployment == dataInfra })
	return (c.hasData(g) || adoptedEmpty) && (g.unreachable || g.aborted || g.stopsFirst || successor != g && successor.userData != "")
}

// checkDataServed checks D6.
func (s *site) checkDataServed() {
	v := s.views[dataInfra]
	if v == nil || v.hold() != "" || s.mount.Observer || v.Spec.Contracts[0].State != v1alpha1.ContractRequested || s.awaitsLostReceipt(v) {
		return
	}
	ready, backedUp := conditionOf(v.Status.Conditions, v1alpha1.ConditionReady), conditionOf(v.Status.Conditions, v1alpha1.ConditionBackedUp)
	if ready.Status != metav1.ConditionTrue || backedUp.Status != metav1.ConditionTrue || len(v.Status.Replacements) > 0 {
		s.violate("D6: %s does not settle: %+v", dataInfra, v.Status.Conditions)
	}
	if g := s.guestOf(s.contracts.items[v.Status.Requests[0].ComputeContract]); g != s.data.owner || !g.serves() || s.now.Sub(s.data.newest.Time) > day/2 {
		s.violate("D6: %s does not serve, or has no current backup", g)
	}
}
