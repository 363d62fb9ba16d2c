//go:build linux

package account

import (
	"crypto/ed25519"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"
)

// cloud-init can put options before a key that it copies.
func TestRevokeDisablesEveryCopyOfAKey(t *testing.T) {
	newLine := func() string {
		public, _, err := ed25519.GenerateKey(nil)
		require.NoError(t, err)
		key, err := ssh.NewPublicKey(public)
		require.NoError(t, err)
		return string(ssh.MarshalAuthorizedKey(key))
	}
	removed, kept, path := newLine(), newLine(), filepath.Join(t.TempDir(), "authorized_keys")
	require.NoError(t, revoke(path, []string{removed}), "a user without the file")
	require.NoError(t, os.WriteFile(path, []byte(removed+"\n"+`no-pty,command="echo a" `+removed+kept), 0o600))
	require.NoError(t, revoke(path, []string{removed, "not a key"}))
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, keyOf([]byte(kept)), keyOf(text), "the first valid line")
}
