package agent_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
)

func TestUpdateOfKeysAndSecrets(t *testing.T) {
	t.Parallel()
	g, removed, added := testguest.Start(t, nil), testguest.NewKey(t), testguest.NewKey(t)
	logIn := func(key ssh.Signer) error {
		c, err := client.Dial(t.Context(), client.Config{Endpoint: g.Address, HostKeys: []string{g.HostKey(t)}, Signer: key})
		if err != nil {
			return err
		}
		return c.Close()
	}
	first := guest.Configuration{
		InstanceID: "i-1", SSHAuthorizedKeys: []string{string(testguest.Line(removed))}, Secrets: map[string][]byte{"old": []byte("first-value")},
		UserData: "#!/bin/sh\ncd /run/secrets/infra; until cat new 2>/dev/null; do sleep 0.1; done\n",
	}
	c := g.Dial(t)
	_, err := c.Configure(t.Context(), first)
	require.NoError(t, err)
	require.NoError(t, logIn(removed))
	settings, err := c.Settings(t.Context())
	require.NoError(t, err)
	require.Equal(t, guest.DigestSecrets(first.Secrets), settings.SecretsDigest)

	_, err = c.Update(t.Context(), guest.Update{
		Revision: settings.Revision, Keys: &guest.Keys{Lines: []string{string(testguest.Line(added))}}, Secrets: map[string][]byte{"new": []byte("second-value")},
	})
	require.NoError(t, err)
	for range 2 {
		_, log := apply(t, g.Dial(t), first) // The requester can repeat the first configuration.
		require.Equal(t, "***", log)
		require.ErrorIs(t, logIn(removed), client.ErrLogin)
		require.NoError(t, logIn(added))
		require.Equal(t, "new\nsecond-value", run(t, g, "root", "cd /run/secrets/infra; ls -A; cat new"))
		g.Kill()
		g.Start(t)
	}
}
