package backup

import (
	"context"
	"errors"
	"fmt"
	rand "math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/component-base/metrics/testutil"

	"socialweb.computer/infra-apiserver/internal/backup/format"
	"socialweb.computer/infra-apiserver/internal/backup/repository"
	"socialweb.computer/infra-apiserver/internal/backup/transfer"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/testutil/teststorage"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestSchedule(t *testing.T) {
	w := newWorld(t)
	w.serve("a", "rows")
	count := len(w.data("a").Backups)
	added := func(after string, want int) {
		t.Helper()
		w.equal("new backups after "+after, len(w.data("a").Backups)-count, want)
		count += want
	}
	at, _ := w.r.Reconcile(t.Context(), Key{Name: "a"})
	w.equal("the next reconcile", at, start.Add(time.Hour))
	w.restart()
	w.wait(59 * time.Minute)
	added("a restart", 0)
	w.wait(time.Minute)
	added("one interval", 1)
	w.wait(10 * time.Hour)
	added("a sleep", 1)
	w.want("a", backedUp, v1alpha1.ReasonBackedUp)
	w.wait(-5 * time.Hour)
	added("a step back of the clock", 1)
	w.wait(time.Hour)
	added("another interval", 1)
}

func TestScheduledBackupsWaitForTheUserData(t *testing.T) {
	w := newWorld(t)
	w.serve("a", "good")
	w.change("a", end)
	b := w.rent("b", func(c *v1alpha1.ComputeContract) { c.Spec.Data.EverySeconds = new(int32(60)) })
	w.settle()
	w.configure("b")
	b.Files[dataPath] = "half"
	w.edit("b", condition(v1alpha1.ConditionConfigured, metav1.ConditionUnknown, v1alpha1.ReasonUserDataRuns))
	w.wait(5 * time.Minute)
	w.equal("the newest backup", w.newest(), "2:good")
	w.want("b", backedUp, v1alpha1.ReasonBackedUp)
	w.wait(5 * time.Minute)
	w.equal("the newest backup of user data that never exits", w.newest(), "2:half")
}

func TestFirstBackupFollowsTheUserData(t *testing.T) {
	w := newWorld(t)
	a := w.rent("a", func(c *v1alpha1.ComputeContract) { c.Spec.Data.Paths = append(c.Spec.Data.Paths, "/typo") })
	w.settle()
	w.want("a", backedUp, v1alpha1.ReasonNoBackupYet)
	a.Files[dataPath] = "rows"
	w.configure("a")
	w.settle()
	w.equal("the newest backup", w.newest(), "1:rows")
	w.want("a", backedUp, v1alpha1.ReasonPathMissing, "/typo")
	a.Inconsistent = "a file grew"
	w.wait(time.Hour)
	w.want("a", backedUp, v1alpha1.ReasonInconsistent, a.Inconsistent)
}

func TestFailuresBackOffAndBecomeOverdue(t *testing.T) {
	w := newWorld(t)
	w.serve("a", "rows")
	w.fail("a", "Backup", transfer.ErrHookFailed)
	w.wait(time.Hour)
	w.want("a", backedUp, v1alpha1.ReasonHookFailed)
	w.logins = 0
	for range 360 {
		w.wait(10 * time.Second)
	}
	if w.logins < 12 || w.logins > 24 {
		t.Errorf("attempts in an hour = %d, want 12 to 24", w.logins)
	}
	w.want("a", backedUp, v1alpha1.ReasonOverdue, "changes since "+timeText(start), "before-backup")
	w.fail("a", "Backup", nil)
	w.wait(maxRoutineDelay)
	w.want("a", backedUp, v1alpha1.ReasonBackedUp)
}

func TestOverdueGuestThatIsOffline(t *testing.T) {
	for reason, c := range map[string]struct {
		change func(*v1alpha1.ComputeContract)
		want   string
	}{
		"unreachable": {unreachable, v1alpha1.ReasonOverdue},
		"suspended":   {condition(v1alpha1.ConditionGuestStopped, metav1.ConditionTrue, v1alpha1.ReasonSuspended), v1alpha1.ReasonOverdue},
		"stopped":     {stop, v1alpha1.ReasonStopped},
	} {
		t.Run(reason, func(t *testing.T) {
			w := newWorld(t)
			w.serve("a", "rows")
			w.change("a", c.change)
			w.want("a", backedUp, v1alpha1.ReasonBackedUp)
			at, _ := w.r.Reconcile(t.Context(), Key{Name: "a"})
			w.wait(at.Sub(start))
			w.want("a", backedUp, c.want)
			w.wait(24 * time.Hour)
			RegisterMetrics()
			setGauges([]any{w.get("a")}, w.clock.Now())
			count, err := testutil.GetGaugeMetricValue(overdueContracts)
			w.equal("counted as overdue", []any{count == 1, err}, []any{c.want == v1alpha1.ReasonOverdue, nil})
			w.change("a", condition(v1alpha1.ConditionGuestStopped, metav1.ConditionFalse, "Started"), condition(v1alpha1.ConditionGuestReachable, metav1.ConditionTrue, "Reachable"))
			w.want("a", backedUp, v1alpha1.ReasonBackedUp)
		})
	}
}

func TestEachManualRequestIsAnsweredOnce(t *testing.T) {
	w := newWorld(t)
	w.serve("a", "rows")
	w.change("a", annotate(v1alpha1.AnnotationClaimBackups, "claim"), annotate(v1alpha1.AnnotationBackup, "one"))
	data := w.data("a")
	w.equal("lastRequest", *data.LastRequest, v1alpha1.BackupRequestResult{Token: "one", BackupID: data.Backups[0].ID})
	w.equal("the kind", data.Backups[0].Kind, v1alpha1.BackupManual)
	w.restart()
	w.settle()
	w.equal("backups after a restart", len(w.data("a").Backups), len(data.Backups))

	w.fail("a", "Backup", transfer.ErrHookFailed)
	w.change("a", annotate(v1alpha1.AnnotationBackup, "two"))
	w.equal("the error names the hook", strings.Contains(w.data("a").LastRequest.Error, "before-backup"), true)
	w.change("a", stop, annotate(v1alpha1.AnnotationBackup, "three"))
	w.equal("lastRequest", *w.data("a").LastRequest, v1alpha1.BackupRequestResult{Token: "three", Error: errStopped.message})
}

func TestPruningSparesAHoldAndAPendingRollback(t *testing.T) {
	w := newWorld(t)
	w.serve("a", "rows", func(c *v1alpha1.ComputeContract) { c.Spec.Data.KeepDays, c.Spec.Backup.Paused = new(int32(1)), true })
	first := w.data("a").Backups[0].ID
	w.change("a", from(first))
	for range 3 {
		w.wait(48 * time.Hour)
	}
	w.equal("backups during the hold", len(w.data("a").Backups), 5)
	w.edit("a", func(c *v1alpha1.ComputeContract) { c.Spec.Backup.Paused = false })
	w.wait(48 * time.Hour)
	backups := w.data("a").Backups
	w.equal("backups after the hold, and the oldest one", []any{len(backups), backups[len(backups)-1].ID}, []any{2, first})
}

func TestDamageIsReportedAndRepaired(t *testing.T) {
	w := newWorld(t)
	a := w.serve("a", "rows")
	for name := range w.files.Files() {
		if strings.Contains(name, "/data/") {
			w.equal("Remove", w.files.Remove(t.Context(), name), nil)
		}
	}
	a.Files[dataPath] = "other rows"
	w.wait(24 * time.Hour)
	w.want("a", backedUp, v1alpha1.ReasonRepositoryDamaged)
	w.equal("the newest backup", w.newest(), "1:other rows")
}

func TestFullRepositoryNamesTheRemedy(t *testing.T) {
	w := newWorld(t)
	w.serve("a", "rows").Files[dataPath] = "more rows"
	w.edit("a", func(c *v1alpha1.ComputeContract) { c.Spec.Data.MaxSize = new(resource.MustParse("100")) })
	w.wait(time.Hour)
	w.want("a", backedUp, v1alpha1.ReasonRepositoryFull, "run `kubectl infra resize shop/db --max-backup-size 1Gi`")
}

// A scheduled backup hangs. Another guest must still be backed up, and a release must cancel the backup.
func TestHangingBackupBlocksNothing(t *testing.T) {
	w := newWorld(t)
	a := w.serve("a", "rows")
	w.serve("b", "rows", func(c *v1alpha1.ComputeContract) { c.Spec.Backup.Repository = "other/db" })
	hanging, done := make(chan struct{}), make(chan struct{})
	a.Before = func(ctx context.Context, _ string) error {
		close(hanging)
		<-ctx.Done()
		return ctx.Err()
	}
	w.clock.Step(time.Hour)
	go func() {
		defer close(done)
		_, _ = w.r.Reconcile(t.Context(), Key{Name: "a"})
	}()
	receive(t, hanging)
	_, err := w.r.Reconcile(t.Context(), Key{Name: "b"})
	w.equal("the error and the backups of the other guest", []any{err, len(w.data("b").Backups)}, []any{nil, 3})
	w.edit("a", release)
	receive(t, done)
	w.want("a", backedUp, v1alpha1.ReasonBackedUp)
}

func TestSlowRoutineTasksLeaveCapacity(t *testing.T) {
	var r running
	admitted := func(now time.Time) (count int) {
		for i := range workers {
			k := Key{Name: fmt.Sprint(now, i)}
			r.begin(k, nil)
			if err := r.admit(k, now); errors.Is(err, errWaiting) {
				r.end(k)
			} else {
				count++
			}
		}
		return count
	}
	var got []int
	for i := range 5 {
		got = append(got, admitted(start.Add(time.Duration(i)*startingPeriod)))
	}
	if want := []int{4, 4, 4, 4, 0}; !slices.Equal(got, want) {
		t.Errorf("tasks admitted in each period = %v, want %v", got, want)
	}
}

// A transfer outlasts the interval of progress reports, and the requester writes the status meanwhile.
// The progress must appear and disappear, and the requester's write must survive.
func TestProgress(t *testing.T) {
	w := newWorld(t)
	a := w.serve("a", "rows")
	a.Before = func(context.Context, string) error {
		w.clock.Step(progressInterval)
		w.edit("a", func(c *v1alpha1.ComputeContract) { c.Status.Message = "from the requester" })
		return nil
	}
	var seen *v1alpha1.DataProgress
	w.files.SetFault(func(op teststorage.Op, name string) error {
		if op == teststorage.OpSave && strings.Contains(name, "/snapshots/") {
			seen = w.data("a").Progress
		}
		return nil
	})
	w.change("a", annotate(v1alpha1.AnnotationBackup, "one"))
	w.equal("the progress", seen, &v1alpha1.DataProgress{Operation: v1alpha1.OperationBackup, Bytes: 4, TotalBytes: 4})
	w.equal("the progress and the message afterwards", []any{w.data("a").Progress, w.get("a").Status.Message}, []any{nil, "from the requester"})
}

func TestContractWithoutDataLosesItsStatusAndItsFence(t *testing.T) {
	w := newWorld(t)
	a := w.serve("a", "rows")
	w.change("a", role(v1alpha1.DataFenced))
	w.change("a", func(c *v1alpha1.ComputeContract) { c.Spec.Data, c.Spec.Backup, c.Spec.DataRole = nil, nil, "" })
	c := w.get("a")
	w.equal("status.data, BackedUp and running", []any{c.Status.Data, compute.Reason(c, backedUp), a.Running()}, []any{nil, "", true})
}

func TestListKeepsOldDailyAndManualBackups(t *testing.T) {
	var snapshots repository.Snapshots
	for i := range 30 * 24 {
		snapshots = append(snapshots, repository.Snapshot{ID: format.Hash(fmt.Append(nil, i)), Time: start.Add(-time.Duration(i) * time.Hour), Kind: repository.Scheduled})
	}
	snapshots[700].Kind = repository.Manual
	got, days := listed(snapshots), map[string]bool{}
	for _, b := range got {
		days[day(b.Time.Time)] = true
	}
	manual := slices.ContainsFunc(got, func(b v1alpha1.Backup) bool { return b.Kind == v1alpha1.BackupManual })
	if len(got) != v1alpha1.MaxListedBackups || len(days) != 31 || !manual || got[0].ID != snapshots[0].ID.String() {
		t.Errorf("got %d backups of %d days, manual = %t, want 64 backups of 31 days with the manual one and the newest first", len(got), len(days), manual)
	}
}

func receive(t *testing.T, c <-chan struct{}) {
	t.Helper()
	select {
	case <-c:
	case <-time.After(time.Minute):
		t.Fatal("the channel is still open, want it closed")
	}
}

// Hourly backups fill the repository, and then fail. Once they are a day old, a prune must remove them,
// so that backups continue.
func TestFullRepositoryIsPruned(t *testing.T) {
	w := newWorld(t)
	a := w.serve("a", "rows", func(c *v1alpha1.ComputeContract) { c.Spec.Data.MaxSize = new(resource.MustParse("64Ki")) })
	for i := range 12 {
		a.Files[dataPath] = noise(byte(i), 8<<10)
		w.wait(time.Hour)
	}
	w.want("a", backedUp, v1alpha1.ReasonOverdue, "--max-backup-size 1Gi")
	w.wait(24 * time.Hour)
	w.want("a", backedUp, v1alpha1.ReasonBackedUp)
}

// noise returns content that cannot be compressed.
func noise(seed byte, size int) string {
	content := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(content)
	return string(content)
}
