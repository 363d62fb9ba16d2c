package rescue

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/market/recoverplan"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/util/authorizedkey"
	"socialweb.computer/infra-apiserver/internal/util/sleep"
)

func TestOnlyAGuestThatStaysSilentIsReplaced(t *testing.T) {
	private, public, err := authorizedkey.Generate()
	require.NoError(t, err)
	hostKey, err := ssh.ParsePrivateKey(private)
	require.NoError(t, err)
	server := &ssh.ServerConfig{PublicKeyCallback: func(ssh.ConnMetadata, ssh.PublicKey) (*ssh.Permissions, error) { return nil, errors.New("unknown key") }}
	server.AddHostKey(hostKey)

	for name, c := range map[string]struct {
		outage, delay    time.Duration
		replace, answers bool
	}{
		"slow":                     {delay: 20 * time.Second, replace: true, answers: true},
		"restarting":               {outage: 50 * time.Second, replace: true, answers: true},
		"silent":                   {delay: time.Hour, replace: true},
		"gone":                     {outage: time.Hour, replace: true},
		"slow, but not in danger":  {delay: 20 * time.Second},
		"quick, and not in danger": {answers: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				back := time.Now().Add(c.outage)
				dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
					if time.Now().Before(back) {
						return nil, errors.New("connection refused")
					}
					if err := sleep.For(ctx, c.delay); err != nil {
						return nil, err
					}
					ours, theirs := bufferedPipe()
					go func() { _, _, _, _ = ssh.NewServerConn(theirs, server) }()
					return ours, nil
				}
				f := &recoverplan.Facts{DID: alice, History: []recovery.Rental{{
					Award:   recovery.Award{Key: "award", Bidder: bob},
					Receipt: recovery.Receipt{Key: "receipt", State: market.ReceiptHeld, Endpoint: "guest.invalid:22", HostKeys: []string{string(ssh.MarshalAuthorizedKey(public))}},
				}}}
				l := &Live{Client: &client.Client{DialGuest: dial}, ReplacesUnreachable: c.replace}
				require.NoError(t, l.probe(t.Context(), f))
				require.Equal(t, c.answers, f.Answering["receipt"])
			})
		})
	}
}

// bufferedPipe is like net.Pipe, but both ends can write first, as in SSH.
func bufferedPipe() (net.Conn, net.Conn) {
	a, relayA := net.Pipe()
	b, relayB := net.Pipe()
	relay := func(to, from net.Conn) {
		_, _ = io.Copy(to, from)
		_ = to.Close()
	}
	go relay(relayA, relayB)
	go relay(relayB, relayA)
	return a, b
}
