package simulation

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"socialweb.computer/infra-apiserver/internal/controller/hosting"
	hostingv1 "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// This file lets guests power themselves off, fails single reads and logins, and checks these invariants:
//
//	W1 A write that a guest has acknowledged is in a backup or on a kept disk, unless the user has skipped
//	   it, or the host has lost the disk. The function mayLoseWrites lists the exceptions.
//	W2 Without a command, a move is aborted only if the user data of its new guest has failed, and a backup has that
//	   guest's writes.

// writesOracle is the part of the oracle for W1.
type writesOracle struct {
	// stored has every row that any backup has contained.
	stored map[int]bool
	// keepsNoDisk makes the contract ask its hosts to keep no disk.
	keepsNoDisk bool
	// failAfter counts the reads and logins of the backup controller until one fails, unless it is 0. Logins
	// go on failing for loginOutage after that, until loginsFailUntil.
	failAfter       int
	loginOutage     time.Duration
	loginsFailUntil time.Time
}

// writeFacts holds what the oracle knows about a guest for W1.
type writeFacts struct {
	// skipped is true if the user has given up the guest's last writes.
	skipped bool
	// undeclared is true while the guest is adopted without data.
	undeclared bool
	// escaped is true from a reboot that follows a last backup until another such backup, or until the guest is told to continue.
	escaped bool
	// unseen is true if the guest has powered itself off after such a reboot. Its host can report that too late.
	unseen bool
	// boot is the host's number for the present boot, and starts counts the boots after the first.
	boot   int64
	starts int
	// released is true once the guest's release is requested, and failedOver if a failover has requested it.
	released, failedOver bool
}

var errReadFailed = errors.New("injected failure")

// readFails reports whether a read or a login of the backup controller fails.
func (c *chain) readFails(what string) bool {
	o := &c.data.writesOracle
	if o.failAfter--; o.failAfter == 0 {
		c.note("  the backup controller fails to reach %s", what)
		o.loginsFailUntil = c.now.Add(o.loginOutage)
		return true
	}
	return what == "the guest" && c.now.Before(o.loginsFailUntil)
}

func (c *chain) noteStored(rows []int) {
	if c.data.stored == nil {
		c.data.stored = map[int]bool{}
	}
	for _, row := range rows {
		c.data.stored[row] = true
	}
}

func (g *disk) noteBoot(boot int64) {
	if boot != g.boot {
		g.boot = boot
		g.starts++
	}
}

// noteFailover notes a guest that is released because it has not answered for replaceUnreachableAfterSeconds.
func (s *site) noteFailover(cc *contract) {
	down := conditionOf(cc.Status.Conditions, v1alpha1.ConditionGuestReachable)
	for _, g := range s.disks {
		if cc.Spec.Release && cc.Status.Attempt != nil && g.award == keyOf(cc) && down.Status == "False" && s.now.Sub(down.LastTransitionTime.Time) >= time.Hour {
			g.failedOver = g.failedOver || !g.released
		}
		g.released = g.released || cc.Spec.Release && cc.Status.Attempt != nil && g.award == keyOf(cc)
	}
}

// noteAbort checks W2 if a ComputeContract has an abort that no command has asked for.
func (s *site) noteAbort(old *contract) {
	next := s.contracts.items[old.Annotations[v1alpha1.AnnotationAbortMove]]
	g := s.guestOf(next)
	if g == nil || g.aborted || next.Spec.DataRole == v1alpha1.DataStandby {
		return
	}
	if lost := s.unstored(g); !g.userDataFails || len(lost) > 0 && !s.mayLoseWrites(g) {
		s.violate("W2: the move to %s is aborted; its user data has failed: %t; its rows without a backup: %v", g, g.userDataFails, lost)
	}
	g.aborted, s.guestOf(old).mayDiscard = true, true
}

// unstored returns the rows of a guest that no backup has contained.
func (c *chain) unstored(g *disk) []int {
	return slices.DeleteFunc(slices.Clone(g.rows), func(row int) bool { return c.data.stored[row] })
}

// checkWritesStored checks W1 when a guest's disk is destroyed without having been kept.
func (c *chain) checkWritesStored(g *disk) {
	if lost := c.unstored(g); len(lost) > 0 && !c.mayLoseWrites(g) {
		c.violate("W1: the rows %v of %s are neither in a backup nor on a kept disk", lost, g)
	}
}

func (c *chain) mayLoseWrites(g *disk) bool {
	switch {
	case g.skipped || c.revoked[g.award] != 0:
		return true // The user has skipped the backup, has forced a move, or has released an orphan.
	case g.broken || g.evicted || g.exitCode != nil || g.forgotten || g.failedOver:
		return true // The host has lost or ended the guest, or has stopped answering.
	case g.undeclared:
		return true // The guest has no declared path.
	case g.escaped:
		return true // A reboot has started the programs again after the last backup.
	}
	return false
}

// shutDown lets a guest acknowledge a write, and then power itself off. Its host keeps it as a stopped guest.
func (g *disk) shutDown() {
	c := g.center
	for name, d := range c.volume.disks {
		if d != g || !g.serves() {
			continue
		}
		c.note("%s shuts itself down", g)
		c.writeRow(g)
		c.volume.Change(name, func(s *hostingv1.GuestStatus) { s.Phase = hostingv1.GuestEnded })
		g.stopped, g.unseen = true, g.escaped
		c.hosting.enqueue(hosting.Key{Workspace: workspace, Name: g.ref.Name})
	}
}

// staysSilent reports whether a guest was started for its last backup, and its host is dead. The contract may be nil.
func (s *site) staysSilent(cc *contract) bool {
	g := s.guestOf(cc)
	return g != nil && g.dead && cc.Status.Attempt.BackupStart != nil
}

// noteUndeclared notes an adopted guest whose ComputeContract has no data, because its contract has none or is not requested.
func (s *site) noteUndeclared(cc *contract) {
	for _, g := range s.disks {
		if cc.Status.AuthorityID != "" && cc.Status.Attempt != nil && g.award == keyOf(cc) {
			g.undeclared = cc.Spec.Data == nil
		}
	}
}

// followReleases follows the problem of a release that waits for its final backup. It asks for that backup once
// if the remedy says so, and gives the backup up otherwise.
func (s *site) followReleases() {
	if s.server.stopped {
		return
	}
	for _, p := range s.problems() {
		if !strings.Contains(p.Remedy+p.Message, "--skip-backup") {
			continue
		}
		for _, cc := range (backupAPI{s}).Sharing(workspace, dataRepository) {
			switch g := s.guestOf(cc); {
			case !cc.Spec.Release:
			case strings.Contains(p.Remedy, "kubectl infra backup") && cc.Annotations[v1alpha1.AnnotationBackup] == "":
				s.note("%s: user asks for the final backup of %s", s.name, cc.Name)
				s.annotate(cc, v1alpha1.AnnotationBackup, "again")
			default:
				s.note("%s: user skips the final backup of %s", s.name, cc.Name)
				for _, other := range s.disks {
					other.skipped = other.skipped || other == g || other.award == keyOf(cc)
				}
				s.annotate(cc, v1alpha1.AnnotationSkipFinalBackup, "true")
			}
		}
		s.settle(time.Hour)
	}
}

// This test adds power-offs, failed reads and the corrections of failed moves to the random schedules of TestChainWithData.
// Its hosts keep no disks.
func TestChainKeepsEveryWrite(t *testing.T) {
	t.Parallel()
	for seed := *chainFirst; seed < *chainFirst+*chainSeeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			checkSchedule(t, seed, newWritesSchedule(seed))
		})
	}
}

func newWritesSchedule(seed uint64) schedule {
	random, all := rand.New(rand.NewPCG(seed, 6)), newDataSchedule(seed)
	s := slices.Concat(all[:2+len(all)/3], all[len(all)-1:])
	for range 10 {
		s = slices.Insert(s, 2+random.IntN(len(s)-2), step{writesEvent, random.Uint64()}, step{moveAdvances, random.Uint64()})
	}
	return slices.Insert(s, 0, step{func(c *chain) { c.data.keepsNoDisk = true }, 0})
}

func writesEvent(c *chain) {
	s, guests := choose(c, c.sites...), c.running()
	switch n := c.random.IntN(10); {
	case n < 3:
		c.data.failAfter, c.data.loginOutage = 1+c.random.IntN(40), choose(c, 0, 0, 5*time.Minute, time.Hour)
		dataCommand(c)
	case n < 6 && len(guests) > 0:
		choose(c, guests...).shutDown()
	case n < 7:
		_ = s.setPower(dataInfra, v1alpha1.PowerStopped, "")
	case n < 8:
		c.note("the next user data fails")
		c.data.failUserData = true
		_ = s.resize("broken")
	default:
		_ = s.resize(choose(c, "", "small"))
	}
}

// failEveryRead runs an operation many times, and fails a later read or login of the backup controller each time. The
// function start begins the operation, and returns a function that checks its result.
func failEveryRead(t *testing.T, start func(c *chain, s *site, g *disk) (check func())) {
	t.Parallel()
	for _, outage := range []time.Duration{0, 3 * time.Minute} {
		for failAt, reached := 1, true; reached && !t.Failed(); failAt += max(1, crashStride()/4) {
			if failure, history := simulate(func(c *chain) {
				s := c.sites[0]
				c.data.exclusive = true
				check := start(c, s, s.deploy(dataInfra, v1alpha1.ReplaceOnChange))
				c.data.failAfter, c.data.loginOutage = failAt, outage
				c.settle(20 * time.Minute)
				reached, c.data.failAfter = c.data.failAfter <= 0, 0
				c.settle(10 * time.Minute)
				check()
			}); failure != "" {
				t.Errorf("read %d fails, and logins for %s: %s\n%s", failAt, outage, failure, strings.Join(history, "\n"))
			}
		}
	}
}

// expectNewestBackup checks that the next guest would receive all rows of a guest.
func (c *chain) expectNewestBackup(g *disk) {
	c.expect("the rows that the newest backup lacks", fmt.Sprint(missing(g.rows, c.data.rows)), "[]")
}

func TestChainReleaseHasTheLastWrite(t *testing.T) {
	for name, prepare := range map[string]func(*site, *disk) (starts int){
		"running":     func(*site, *disk) int { return 0 },
		"powered off": func(_ *site, g *disk) int { g.shutDown(); return 1 },
		"stopped":     func(s *site, _ *disk) int { s.must(s.setPower(dataInfra, v1alpha1.PowerStopped, "")); return 0 },
	} {
		t.Run(name, func(t *testing.T) {
			failEveryRead(t, func(c *chain, s *site, g *disk) func() {
				c.writeRow(g)
				starts := prepare(s, g)
				c.settle(time.Minute)
				c.must(s.editData("describes", func(spec *v1alpha1.Contract) { spec.Data.KeepDays = new(int32(2)) }))
				c.must(s.remove(dataInfra))
				return func() {
					c.expect("deleted", g.deleted, true)
					c.expect("starts", g.starts, starts)
					c.expectNewestBackup(g)
					manifest, err := c.data.repository.Manifest(direct, c.snapshots()[:1])
					c.must(err)
					c.expect("the backup has the current manifest", strings.Contains(manifest, `"keepDays":2`), name != "stopped")
				}
			})
		})
	}
}

func TestChainStopBacksUpAGuestThatHasPoweredOff(t *testing.T) {
	failEveryRead(t, func(c *chain, s *site, g *disk) func() {
		g.shutDown()
		c.settle(time.Minute)
		c.must(s.setPower(dataInfra, v1alpha1.PowerStopped, ""))
		return func() {
			c.expect("stopped, starts", fmt.Sprint(g.stopped, g.starts), "true 1")
			c.expectNewestBackup(g)
			s.expectNoProblem()
		}
	})
}

func TestChainMovesAGuestThatIsOff(t *testing.T) {
	for _, stopped := range []bool{false, true} {
		t.Run(fmt.Sprint("stopped=", stopped), func(t *testing.T) {
			failEveryRead(t, func(c *chain, s *site, old *disk) func() {
				starts := 0
				if c.writeRow(old); stopped {
					c.must(s.setPower(dataInfra, v1alpha1.PowerStopped, ""))
				} else {
					old.shutDown()
					starts = 1
				}
				c.settle(time.Minute)
				c.must(s.resize("large"))
				return func() {
					next := c.data.owner
					c.expect("the old guest is deleted, and its starts", fmt.Sprint(old.deleted, old.starts), fmt.Sprint(true, starts))
					c.expect("the rows that the new guest lacks", fmt.Sprint(missing(old.rows, next.rows)), "[]")
					c.expect("the new guest is configured, and stopped", fmt.Sprint(next.userData != "", next.stopped), fmt.Sprint(true, stopped))
					s.expectNoProblem()
				}
			})
		})
	}
}

func TestChainEditEndsAFailedMove(t *testing.T) {
	for name, edit := range map[string]string{"revert": "", "correction": "corrected", "revert of a stopped guest": ""} {
		t.Run(name, func(t *testing.T) {
			failEveryRead(t, func(c *chain, s *site, old *disk) func() {
				stopped := strings.Contains(name, "stopped")
				if c.writeRow(old); stopped {
					c.must(s.setPower(dataInfra, v1alpha1.PowerStopped, ""))
					c.settle(time.Minute)
				}
				c.data.failUserData = true
				c.must(s.resize("broken"))
				c.until(func() bool { return len(c.disks) == 2 && c.disks[1].userDataFails })
				failed := c.disks[1]
				c.writeRow(failed)
				c.must(s.resize(edit))
				return func() {
					g := c.data.owner
					c.expect("the old guest has the data", g == old, edit == "")
					c.expect("serves", g.serves(), !stopped)
					c.expect("the old guest's rows that are lost", fmt.Sprint(missing(old.rows, g.rows)), "[]")
					c.expect("the failed guest is deleted, and its unstored rows", fmt.Sprint(failed.deleted, c.unstored(failed)), "true []")
					c.expect("vmName", s.views[dataInfra].Spec.Contracts[0].VMName, edit)
					s.expectBackupNamed(failed)
				}
			})
		})
	}
}

// expectBackupNamed checks that the only problem names a backup with all rows of a guest.
func (s *site) expectBackupNamed(g *disk) {
	problems := s.problems()
	s.expect("problems", len(problems), 1)
	for _, snapshot := range s.snapshots() {
		if strings.Contains(problems[0].Message, snapshot.ID.Short()) {
			rows, err := readRows(direct, s.data.repository, snapshot.Tree)
			s.must(err)
			s.expect("the rows that the named backup lacks", fmt.Sprint(missing(g.rows, rows)), "[]")
			return
		}
	}
	s.violate("the problem names no backup: %s", problems[0].Message)
}

// No backup follows while the guest is stopped, so nothing would clear the problem.
func TestOneFailedReadOfTheStorageIsNoProblemForAStoppedGuest(t *testing.T) {
	t.Parallel()
	dataScenario(t, func(c *chain, s *site) {
		s.deploy(dataInfra, v1alpha1.ReplaceOnChange)
		c.must(s.setPower(dataInfra, v1alpha1.PowerStopped, ""))
		c.settle(time.Minute)
		for read := range 4 {
			c.data.failAfter = 1 + read
			s.restartControllers()
			c.settle(time.Hour)
			s.expectNoProblem()
		}
	})
}
