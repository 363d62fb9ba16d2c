package hosting

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"
	clocktesting "k8s.io/utils/clock/testing"

	"socialweb.computer/infra-apiserver/internal/provider/fake"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// meter is a provider that reports fixed measurements.
type meter struct {
	fake.Provider
	usage map[string]int64
	err   error
}

func (m *meter) DiskUsage(context.Context, provider.Ref) (map[string]int64, error) {
	return m.usage, m.err
}

// statusRecorder stores one deployment, and counts its status writes.
type statusRecorder struct {
	API
	stored *v1alpha1.ManagedDeployment
	writes int
}

func (s *statusRecorder) UpdateStatus(_ context.Context, d *v1alpha1.ManagedDeployment) (*v1alpha1.ManagedDeployment, error) {
	s.stored = d
	s.writes++
	return d, nil
}

// A provider reports a series of measurements for one guest. The controller must write the status
// only for a significant change, and must always schedule the next measurement.
func TestDiskUsageIsWrittenOnlyAfterASignificantChange(t *testing.T) {
	t.Parallel()
	api, p := &statusRecorder{stored: &v1alpha1.ManagedDeployment{}}, &meter{}
	api.stored.Spec.Provider, api.stored.Status.Guests = "local", []v1alpha1.GuestStatus{{Name: "guest"}}
	cached := func(Key) *v1alpha1.ManagedDeployment { return api.stored }
	r := NewReconciler(api, cached, nil, map[string]provider.Provider{"local": p}, "here", clock.RealClock{})
	bytes := func(n int64) map[string]int64 { return map[string]int64{"guest": n} }
	for _, step := range []struct {
		name   string
		usage  map[string]int64
		err    error
		want   string
		writes int
	}{
		{"first measurement", bytes(5000), nil, "1Mi", 1},
		{"idle", bytes(5000), nil, "1Mi", 1},
		{"just above the rounded value", bytes(1<<20 + 1), nil, "1Mi", 1},
		{"growth", bytes(1 << 30), nil, "1Gi", 2},
		{"growth below one percent", bytes(1030 << 20), nil, "1Gi", 2},
		{"failure", nil, provider.ErrStorageUnavailable, "1Gi", 2},
		{"shrinkage", bytes(900 << 20), nil, "900Mi", 3},
		{"unmeasurable", nil, nil, "<nil>", 4},
		{"still unmeasurable", nil, nil, "<nil>", 4},
	} {
		p.usage, p.err = step.usage, step.err
		next, err := r.reconcileUsage(t.Context(), Key{"default", "web"})
		require.NoError(t, err, step.name)
		require.NotZero(t, next, step.name)
		require.Equal(t, step.want, api.stored.Status.Guests[0].DiskUsage.String(), step.name)
		require.Equal(t, step.writes, api.writes, step.name)
	}
}

func TestStableDisksAreMeasuredLessOften(t *testing.T) {
	t.Parallel()
	api, p, now := &statusRecorder{stored: &v1alpha1.ManagedDeployment{}}, &meter{}, time.Now()
	api.stored.Spec.Provider, api.stored.Status.Guests = "local", []v1alpha1.GuestStatus{{Name: "guest"}}
	cached := func(Key) *v1alpha1.ManagedDeployment { return api.stored }
	r := NewReconciler(api, cached, nil, map[string]provider.Provider{"local": p}, "here", clocktesting.NewFakePassiveClock(now))
	var minutes []float64
	for _, gibibytes := range []int64{1, 1, 1, 1, 2, 2} {
		p.usage = map[string]int64{"guest": gibibytes << 30}
		next, err := r.reconcileUsage(t.Context(), Key{"default", "web"})
		require.NoError(t, err)
		minutes = append(minutes, next.Sub(now).Minutes())
	}
	require.Equal(t, []float64{1, 4, 16, 16, 1, 4}, minutes)
}
