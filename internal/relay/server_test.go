package relay

import (
	"crypto/ed25519"
	"encoding/pem"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"
)

// The tests that use a real OpenSSH server are in test/standalone.

func TestParseServer(t *testing.T) {
	for text, want := range map[string]string{
		"tunnel@relay.example.com":         "{tunnel relay.example.com 22}",
		"ssh://tunnel@192.0.2.1:2222":      "{tunnel 192.0.2.1 2222}",
		"relay.example.com":                `"relay.example.com": use the form USER@HOST`,
		"tunnel@relay.example.com:99999":   `"tunnel@relay.example.com:99999": use the form`,
		"tunnel@relay.example.com/path":    `"tunnel@relay.example.com/path": use the form`,
		"tunnel:hunter2@relay.example.com": `"tunnel:xxxxx@relay.example.com": must not contain a password`,
	} {
		server, err := ParseServer(text)
		got := fmt.Sprint(server)
		if err != nil {
			got = err.Error()
		}
		require.True(t, strings.HasPrefix(got, want), "%s: got %s, want %s", text, got, want)
	}
}

func TestParseKey(t *testing.T) {
	_, key, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)
	plain, err := ssh.MarshalPrivateKey(key, "")
	require.NoError(t, err)
	signer, err := ParseKey([]byte("\ufeff" + strings.ReplaceAll(string(pem.EncodeToMemory(plain)), "\n", "\r\n")))
	require.NoError(t, err)
	_, err = ParseKey(ssh.MarshalAuthorizedKey(signer.PublicKey()))
	require.ErrorContains(t, err, ".pub")
	encrypted, err := ssh.MarshalPrivateKeyWithPassphrase(key, "", []byte("secret"))
	require.NoError(t, err)
	_, err = ParseKey(pem.EncodeToMemory(encrypted))
	require.ErrorContains(t, err, "passphrase")
}
