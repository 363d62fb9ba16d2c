//go:build linux

package sshd_test

import (
	"io"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
)

func connect(t *testing.T) *ssh.Client {
	g := testguest.Start(t, nil)
	key, _, _, _, err := ssh.ParseAuthorizedKey([]byte(g.HostKey(t)))
	require.NoError(t, err)
	login := ssh.PublicKeys(g.Certify(t, testguest.NewKey(t), nil))
	client, err := ssh.Dial("tcp", g.Address, &ssh.ClientConfig{User: "root", Auth: []ssh.AuthMethod{login}, HostKeyCallback: ssh.FixedHostKey(key)})
	require.NoError(t, err)
	t.Cleanup(func() { _ = client.Close() })
	return client
}

// OpenSSH can close a channel as soon as its output has ended. It then exits with 255, unless it already has the status.
func TestExitStatusPrecedesTheEndOfTheOutput(t *testing.T) {
	client := connect(t)
	for range 50 {
		channel, requests, err := client.OpenChannel("session", nil)
		require.NoError(t, err)
		_, err = channel.SendRequest("exec", true, ssh.Marshal(struct{ Command string }{"true"}))
		require.NoError(t, err)
		_, err = io.Copy(io.Discard, channel)
		require.NoError(t, err)
		require.Len(t, requests, 1)
	}
}

// Programs such as rm close their standard streams just before they exit.
func TestAProgramThatClosesItsTerminalIsNotHungUp(t *testing.T) {
	session, err := connect(t).NewSession()
	require.NoError(t, err)
	require.NoError(t, session.RequestPty("xterm", 24, 80, nil))
	require.NoError(t, session.Run("exec <&- >&- 2>&-; sleep 0.2"))
}
