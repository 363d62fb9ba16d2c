package container

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOldVersionsAreNamed(t *testing.T) {
	require.Equal(t, []string{ // These are the versions of Ubuntu 22.04.
		"crun 0.17 is too old, so guests may not start: upgrade to crun 1.8 or later",
		"Linux 5.15 is too old, so Docker in a guest cannot use overlays: upgrade to Linux 5.19 or later",
	}, outdated("crun version 0.17\ncommit: 0e9229ae\nspec: 1.0.0\n", "5.15.0-119-generic\n"))
	require.Empty(t, outdated("crun version 1.8.1\n", "5.19.0\n"))
	require.Empty(t, outdated("crun version 1.21\n", "6.12.47+rpt-rpi-2712\n"))
	require.Empty(t, outdated("crun version UNKNOWN\n", ""))
}
