package decoders

import (
	"context"
	"io"
	"net"
	"net/http"
	"path"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/oauth"
	guestclient "socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
)

// answers has a response for each last element of a URL's path.
type answers map[string]answer

func (a answers) RoundTrip(r *http.Request) (*http.Response, error) {
	return a[path.Base(r.URL.Path)].RoundTrip(r)
}

// fromAuthorizationServer starts a login that gets the input as the server's metadata.
func fromAuthorizationServer(t *testing.T, b []byte) {
	t.Helper()
	const pds = `"https://pds.invalid"`
	client := &http.Client{Transport: answers{
		did:                          answer(`{"id":"` + did + `","service":[{"id":"#atproto_pds","type":"AtprotoPersonalDataServer","serviceEndpoint":` + pds + `}]}`),
		"oauth-protected-resource":   answer(`{"authorization_servers":[` + pds + `]}`),
		"oauth-authorization-server": b,
	}}
	_, err := oauth.Login(t.Context(), oauth.LoginOptions{DID: did, Resolver: &atproto.DIDResolver{HTTP: client}, Out: io.Discard})
	require.ErrorContains(t, err, "does not offer OAuth")
}

// fromGuest logs in to an SSH server that prints the input for one command.
func fromGuest(call func(context.Context, *guestclient.Client)) func(*testing.T, []byte) {
	return func(t *testing.T, b []byte) {
		t.Helper()
		listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
		require.NoError(t, err)
		key, answered := testguest.NewKey(t), false
		var server sync.WaitGroup
		t.Cleanup(func() {
			require.NoError(t, listener.Close())
			server.Wait()
			require.True(t, answered, "the client has run no command")
		})
		server.Go(func() { answered = answerCommand(listener, key, b) })

		c, err := guestclient.Dial(t.Context(), guestclient.Config{
			Endpoint: listener.Addr().String(), HostKeys: []string{string(testguest.Line(key))}, Signer: key,
		})
		require.NoError(t, err)
		call(t.Context(), c)
		_ = c.Close()
	}
}

// answerCommand serves one connection, and reports whether it has run a command.
func answerCommand(listener net.Listener, key ssh.Signer, output []byte) (answered bool) {
	conn, err := listener.Accept()
	if err != nil {
		return false
	}
	config := &ssh.ServerConfig{NoClientAuth: true}
	config.AddHostKey(key)
	_, sessions, requests, err := ssh.NewServerConn(conn, config)
	if err != nil {
		return false
	}
	go ssh.DiscardRequests(requests)
	for s := range sessions {
		session, commands, err := s.Accept()
		if err != nil {
			continue
		}
		if command, ok := <-commands; ok {
			answered = command.Reply(true, nil) == nil
			_, _ = session.Write(output) // The client may refuse the output.
			_, _ = session.SendRequest("exit-status", false, make([]byte, 4))
		}
		_ = session.Close()
	}
	return answered
}
