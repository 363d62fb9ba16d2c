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
