package diagnosis

import (
	"context"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/remote"
	guestclient "socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/util/authorizedkey"
)

func TestOnlyAnOpenPortIsBlamedOnMemory(t *testing.T) {
	_, key, err := authorizedkey.Generate()
	require.NoError(t, err)
	for want, dial := range map[string]client.Dialer{
		"cannot be reached": func(ctx context.Context, _, _ string) (net.Conn, error) { // A firewall drops the packets.
			<-ctx.Done()
			return nil, ctx.Err()
		},
		"the SSH connection": func(context.Context, string, string) (net.Conn, error) {
			return nil, &remote.Error{Step: remote.StepSSH}
		},
		"memory": func(context.Context, string, string) (net.Conn, error) {
			silent, _ := net.Pipe()
			return silent, nil
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, err := guestclient.Dial(ctx, guestclient.Config{HostKeys: []string{string(ssh.MarshalAuthorizedKey(key))}, DialContext: dial})
			require.ErrorIs(t, err, client.ErrGuestUnreachable)
			warning := explainSilence("web", "192.0.2.1:20000", err)
			require.Contains(t, warning, want)
			require.Equal(t, want == "memory", strings.Contains(warning, "memory"), warning)
		})
	}
}
