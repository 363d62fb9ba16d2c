package backup

import (
	"errors"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/backup/transfer"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/testutil/teststorage"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func power(state v1alpha1.PowerState) func(*v1alpha1.ComputeContract) {
	return func(c *v1alpha1.ComputeContract) {
		c.Spec.PowerState = state
		c.Generation++
	}
}

func TestProgramsStayEndedUntilTheStopIsCanceled(t *testing.T) {
	w := newWorld(t)
	a := w.serve("a", "first")
	a.Unmanaged, a.Files[dataPath] = true, "last"
	w.change("a", power(v1alpha1.PowerStopped), condition(v1alpha1.ConditionPowerApplied, metav1.ConditionFalse, v1alpha1.ReasonBackingUp))
	w.equal("the newest backup", w.newest(), "1:last")
	w.equal("ended, fence", []any{a.ProgramsEnded, a.FenceID}, []any{true, ""})

	w.change("a", condition(v1alpha1.ConditionPowerApplied, metav1.ConditionFalse, v1alpha1.ReasonPowerPending))
	w.restart()
	w.wait(0)
	w.wait(2 * time.Hour)
	w.equal("restarts while the host is slow", a.Restarts, 0)

	w.change("a", power(v1alpha1.PowerRunning))
	w.wait(restartInterval)
	w.equal("runs, restarts", []any{a.Running(), a.Restarts}, []any{true, 1})
	w.want("a", v1alpha1.ConditionConfigured, v1alpha1.ReasonConfigured)
}

func TestRestartAfterAnAbortIsAFailureOnlyIfItLasts(t *testing.T) {
	w := newWorld(t)
	a := w.serve("a", "rows")
	a.Unmanaged = true
	w.change("a", role(v1alpha1.DataFenced))
	w.edit("a", role(v1alpha1.DataActive))
	_, err := w.r.Reconcile(t.Context(), Key{Name: "a"})
	w.equal("error, restarts", []any{err, a.Restarts}, []any{nil, 1})
	delete(w.guests, "a")
	w.wait(time.Minute)
	w.want("a", backedUp, v1alpha1.ReasonFenced)
	w.equal("counts as fenced", compute.MayBeFenced(w.get("a")), true)
	w.wait(restartTimeout)
	w.want("a", backedUp, v1alpha1.ReasonGuestUnreachable)

	w.guests["a"] = a
	w.wait(time.Minute)
	w.want("a", backedUp, v1alpha1.ReasonBackedUp)
	w.equal("runs, restarts, counts as fenced", []any{a.Running(), a.Restarts, compute.MayBeFenced(w.get("a"))}, []any{true, 1, false})
}

func TestPortThatStaysClosedAfterAnAbortIsReported(t *testing.T) {
	w := newWorld(t)
	a := w.serve("a", "rows")
	a.Unmanaged, a.Listening.Own = true, []int32{80, 8080}
	abort := func() {
		w.change("a", role(v1alpha1.DataFenced))
		a.Listening.Own = []int32{80}
		w.change("a", role(v1alpha1.DataActive))
		w.wait(restartInterval)
		w.want("a", v1alpha1.ConditionPortsReturned, v1alpha1.ReasonPortsMissing, "port 8080;", "does not run again")
	}
	abort()
	abort() // The port was closed before the second move, and is still expected.
	a.Listening.Own = []int32{80, 8080}
	w.wait(portsInterval)
	w.want("a", v1alpha1.ConditionPortsReturned, v1alpha1.ConditionPortsReturned)

	abort()
	w.change("a", annotate(v1alpha1.AnnotationDismissedLosses, compute.PortsDismissal(w.get("a"))))
	w.wait(portsInterval)
	w.want("a", v1alpha1.ConditionPortsReturned, v1alpha1.ConditionPortsReturned)
}

func TestStartCancelsAStopWhileTheStorageIsDown(t *testing.T) {
	w := newWorld(t)
	a := w.serve("a", "first")
	a.Unmanaged, a.Files[dataPath] = true, "last"
	w.files.SetFault(func(teststorage.Op, string) error {
		if a.ProgramsEnded || a.Restarts > 0 {
			return errors.New("the storage is down")
		}
		return nil
	})
	w.change("a", power(v1alpha1.PowerStopped), condition(v1alpha1.ConditionPowerApplied, metav1.ConditionFalse, v1alpha1.ReasonBackingUp))
	w.equal("ended", a.ProgramsEnded, true)
	w.change("a", power(v1alpha1.PowerRunning), condition(v1alpha1.ConditionPowerApplied, metav1.ConditionTrue, v1alpha1.ReasonPowerApplied))
	w.wait(restartInterval)
	w.equal("runs, restarts", []any{a.Running(), a.Restarts}, []any{true, 1})
}

func TestStopWithoutItsBackupStaysAFailure(t *testing.T) {
	stopped := func(c *v1alpha1.ComputeContract) { c.Status.Attempt.StopOutcome = v1alpha1.StopNotBackedUp }
	w := newWorld(t)
	w.serve("a", "rows")
	w.fail("a", "Backup", transfer.ErrHookFailed)
	w.change("a", power(v1alpha1.PowerStopped), condition(v1alpha1.ConditionPowerApplied, metav1.ConditionFalse, v1alpha1.ReasonBackingUp))
	w.wait(compute.FinalBackupTimeout)
	w.change("a", stop, stopped)
	w.wait(3 * time.Hour)
	w.want("a", backedUp, v1alpha1.ReasonHookFailed)

	silent := newWorld(t)
	silent.serve("a", "rows")
	silent.change("a", unreachable, power(v1alpha1.PowerStopped), stop, stopped)
	silent.want("a", backedUp, v1alpha1.ReasonBackupFailed, "start the guest")
}
