//go:build linux

package freeze

import (
	"os"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

// The tests of package qemu freeze real groups, but only those of cgroup v2.
func TestFrozenGroupsInEachHierarchy(t *testing.T) {
	root := t.TempDir()
	require.NoError(t, os.CopyFS(root, fstest.MapFS{
		"a:b/cgroup.events":              {Data: []byte("populated 1\nfrozen 1\n")},
		"running/cgroup.events":          {Data: []byte("populated 1\nfrozen 0\n")},
		"unified/hybrid/cgroup.events":   {Data: []byte("populated 1\nfrozen 1\n")},
		"freezer/paused/freezer.state":   {Data: []byte("FROZEN\n")},
		"freezer/stopping/freezer.state": {Data: []byte("FREEZING\n")},
	}))
	for groups, want := range map[string]bool{
		"0::/a:b\n": true, "0::/hybrid\n": true, "7:freezer:/paused\n0::/running\n": true,
		"0::/running\n": false, "7:freezer:/stopping\n3:cpu:/paused\n": false, "": false,
	} {
		require.Equal(t, want, inFrozenGroup(root, groups), groups)
	}
}
