package vm

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAMachineIsEmulatedUntilItStartsWithKVM(t *testing.T) {
	dir := t.TempDir()
	for _, accelerator := range []string{KVM, Emulation, KVM} {
		lock, err := markIsolated(dir, accelerator)
		require.NoError(t, err)
		require.Equal(t, accelerator == Emulation, Emulated(dir))
		require.NoError(t, lock.Close())
	}
}

func TestAMachineOfAnEarlierReleaseIsOutdated(t *testing.T) {
	dir := t.TempDir()
	require.True(t, Outdated(dir))
	mark, err := markIsolated(dir, KVM)
	require.NoError(t, err)
	require.False(t, Outdated(dir))
	require.NoError(t, mark.Close())
	require.True(t, Outdated(dir), "after a downgrade")
}
