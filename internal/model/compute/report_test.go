package compute

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestDiskPressureFollowsTheReportWithoutFlapping(t *testing.T) {
	const almost, full = v1alpha1.ReasonDiskAlmostFull, v1alpha1.ReasonDiskFull
	withFree := func(mebibytes uint64) Report {
		return Report{UsedBytes: (1000 - mebibytes) << 20, FreeBytes: mebibytes << 20, UsedInodes: 10, FreeInodes: 1000}
	}
	c := &v1alpha1.ComputeContract{}
	for i, step := range []struct {
		report Report
		want   string
	}{
		{withFree(101), ""}, {withFree(99), almost}, {withFree(110), almost}, {withFree(130), ""},
		{withFree(0), full}, {withFree(20), full}, {withFree(40), almost}, {withFree(20), almost},
		{Report{UsedBytes: 1, FreeBytes: 1 << 30, UsedInodes: 1000}, full},
		{Report{UsedBytes: 1, FreeBytes: 1 << 30, UsedInodes: 9500, FreeInodes: 500}, almost},
		{Report{UsedBytes: 1, FreeBytes: 1 << 30}, ""}, // Btrfs reports no inodes.
		{Report{UsedBytes: math.MaxUint64, FreeBytes: math.MaxUint64}, ""},
		{Report{}, ""},
	} {
		ApplyReport(c, step.report, time.Now())
		require.Equal(t, step.want, Reason(c, v1alpha1.ConditionDiskPressure), "step %d", i)
	}
}

func TestAKillCountsForADayAndRepeatsChangeLittle(t *testing.T) {
	c, start := &v1alpha1.ComputeContract{}, time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	storedAfter := func(killed, now time.Duration) time.Duration {
		ApplyReport(c, Report{KilledAt: start.Add(killed)}, start.Add(now))
		if found := Condition(c, v1alpha1.ConditionMemoryPressure, metav1.ConditionTrue); found != nil {
			return found.LastTransitionTime.Sub(start)
		}
		return -1
	}
	const absent = time.Duration(-1)
	require.Equal(t, time.Duration(0), storedAfter(0, time.Minute))
	require.Equal(t, time.Duration(0), storedAfter(59*time.Minute, time.Hour))
	require.Equal(t, time.Hour, storedAfter(time.Hour, 2*time.Hour))
	require.Equal(t, absent, storedAfter(time.Hour, 25*time.Hour))
	require.Equal(t, 30*time.Hour, storedAfter(9000*time.Hour, 30*time.Hour), "a guest's clock can be ahead")
}
