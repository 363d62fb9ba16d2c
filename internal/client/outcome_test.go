package client

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestObstaclesEndTheWaitAfterTenMinutesInTotal(t *testing.T) {
	var watched obstacles
	now := time.Now()
	lasts := func(reason string, d time.Duration) error {
		infra := view.AsDeployment(&v1alpha1.Infra{Status: v1alpha1.InfraStatus{States: []v1alpha1.GuestStatus{{Contract: "vm", Obstacle: reason}}}})
		require.NoError(t, watched.observe(infra, now))
		now = now.Add(d)
		return watched.observe(infra, now)
	}
	require.NoError(t, lasts("", time.Hour))
	require.NoError(t, lasts(v1alpha1.ReasonNoHost, 6*time.Minute))
	require.NoError(t, lasts(v1alpha1.ReasonCheckFailed, 9*time.Minute))
	require.NoError(t, lasts(v1alpha1.ReasonPortsMissing, time.Hour))
	require.NoError(t, lasts(v1alpha1.ReasonNoHost, 3*time.Minute))
	require.ErrorContains(t, lasts(v1alpha1.ReasonNoHost, time.Minute), "contract vm has found no host for ten minutes")
}
