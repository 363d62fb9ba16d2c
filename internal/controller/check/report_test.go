package check

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

var fullDisk = guest.Report{UsedBytes: 1 << 30}

func (w *world) diskPressure() string {
	return compute.Reason(w.stored, v1alpha1.ConditionDiskPressure)
}

func TestTheReportIsReadOnceAMinuteAndStoredOnlyIfItChanges(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.stored.Spec.Checks[0].PeriodSeconds = 10
		w.report = &guest.Report{UsedBytes: 1 << 30, FreeBytes: 1 << 30}
		w.after(time.Minute, metav1.ConditionTrue)
		writes, reads := w.writes, w.reportReads
		w.report.UsedBytes += 1 << 20
		w.pass(time.Hour)
		require.Equal(t, 60, w.reportReads-reads)
		require.Equal(t, writes, w.writes)
		require.Equal(t, 1, w.logins)

		w.report = &fullDisk
		w.pass(time.Hour)
		require.Equal(t, v1alpha1.ReasonDiskFull, w.diskPressure())
		require.Equal(t, writes+1, w.writes)

		w.unreachable = true
		w.restart()
		w.pass(time.Hour)
		require.Equal(t, v1alpha1.ReasonDiskFull, w.diskPressure(), "only a report ends the condition")
		w.unreachable, w.report = false, &guest.Report{}
		w.pass(2 * time.Minute)
		require.Empty(t, w.diskPressure())
	})
}

func TestAReportFromABackupIsStoredAfterAnOutageAndEndsWithTheBackups(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.stored.Spec.Checks, w.stored.Spec.Data, w.stored.Spec.Backup = nil, &v1alpha1.ContractData{}, &v1alpha1.BackupLocation{}
		w.report, w.apiDown = &fullDisk, true
		w.mu.Unlock()
		w.readReport(t.Context(), w.stored, &session{world: w})
		w.mu.Lock()
		w.pass(time.Minute)
		w.apiDown = false
		w.pass(time.Hour)
		require.Equal(t, v1alpha1.ReasonDiskFull, w.diskPressure())
		require.Zero(t, w.logins, "a guest without checks costs nothing more")

		w.stored.Spec.Data = nil
		w.pass(time.Second)
		require.Empty(t, w.diskPressure())
	})
}
