package framework

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	clocktesting "k8s.io/utils/clock/testing"
)

func TestBatchesGrowWithTheActiveContractsOfAWorkspace(t *testing.T) {
	clock := clocktesting.NewFakeClock(time.Now())
	a := &Activity{Clock: clock}
	require.Equal(t, time.Second, a.Stretch("w", "a", 100, time.Second))
	require.Equal(t, time.Second, a.Stretch("w", "a", 100, time.Second), "a deployment counts once")
	require.Equal(t, 3*time.Second, a.Stretch("w", "b", 50, time.Second))
	require.Equal(t, maxStretchedBatch, a.Stretch("w", "c", 1, time.Second))
	require.Equal(t, time.Second, a.Stretch("other", "a", 10, time.Second), "workspaces are independent")
	clock.Step(30 * time.Second)
	require.Equal(t, 151*time.Millisecond, a.Stretch("w", "c", 1, time.Millisecond), "deployments that take turns count")
	clock.Step(activityWindow + time.Second)
	require.Equal(t, time.Second, a.Stretch("w", "b", 50, time.Second), "waiting deployments do not count")
}
