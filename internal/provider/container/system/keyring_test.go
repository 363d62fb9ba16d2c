//go:build linux && e2e

package system

import (
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// A guest cannot list keys, so the test looks at the thread that starts it.
func TestAGuestDoesNotInheritTheSessionKeyring(t *testing.T) {
	var before, after error
	require.NoError(t, onThread(func() error {
		if _, err := unix.KeyctlJoinSessionKeyring(t.Name()); err != nil {
			return err
		}
		if _, err := unix.AddKey("user", "secret", []byte("value"), unix.KEY_SPEC_SESSION_KEYRING); err != nil {
			return err
		}
		_, before = unix.KeyctlSearch(unix.KEY_SPEC_SESSION_KEYRING, "user", "secret", 0)
		err := leaveSessionKeyring()
		_, after = unix.KeyctlSearch(unix.KEY_SPEC_SESSION_KEYRING, "user", "secret", 0)
		return err
	}))
	require.NoError(t, before)
	require.ErrorIs(t, after, unix.ENOKEY)
}
