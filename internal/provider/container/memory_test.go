package container

import (
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
)

var (
	_ supervisor.MemorySharer = (*kind)(nil)
	_ supervisor.Pauser       = (*kind)(nil)
)

func TestReclaimedCacheIsNoShortage(t *testing.T) {
	require.EqualValues(t, 3, countShortages("low 0\nhigh 0\nmax 9120\noom 3\noom_kill 0\noom_group_kill 0\n"))
	require.Zero(t, countShortages(""))
}
