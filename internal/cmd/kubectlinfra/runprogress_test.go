package kubectlinfra

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAnObstacleIsIntroducedOnce(t *testing.T) {
	require.Equal(t, "Waiting for the guest", waitingLine("waiting for the guest"))
	require.Equal(t, "Waiting: no host has bid", waitingLine("no host has bid"))
}
