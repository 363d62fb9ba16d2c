//go:build linux

package agent_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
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

// secretsGuest is a guest with the Secret files a and .env.
type secretsGuest struct {
	*testguest.Guest
	t *testing.T
}

func startWithSecrets(t *testing.T) secretsGuest {
	g := secretsGuest{testguest.Start(t, nil), t}
	apply(t, g.Dial(t), guest.Configuration{InstanceID: "i-1", Secrets: map[string][]byte{"a": []byte("0"), ".env": []byte("0")}})
	return g
}

func (g secretsGuest) rotate(value string) {
	c := g.Dial(g.t)
	settings, err := c.Settings(g.t.Context())
	require.NoError(g.t, err)
	_, err = c.Update(g.t.Context(), guest.Update{Revision: settings.Revision, Secrets: map[string][]byte{"a": []byte(value), ".env": []byte(value)}})
	require.NoError(g.t, err)
}

func (g secretsGuest) awaitHook(want guest.HookState) {
	c := g.Dial(g.t)
	testwait.Until(g.t, "the hook's state", func() error {
		if settings, err := c.Settings(g.t.Context()); err != nil || settings.SecretHook != want {
			return fmt.Errorf("got %q, want %q: %w", settings.SecretHook, want, err)
		}
		return nil
	})
}

func TestModesOfSecretsSurvive(t *testing.T) {
	t.Parallel()
	g := startWithSecrets(t)
	const modes = "cd /run/secrets/infra; stat -c %a .. . a .env | xargs"
	run(t, g.Guest, "root", "cd /run/secrets/infra; chmod 711 ..; chmod 750 .; chmod 440 a")
	g.rotate("1")
	require.Equal(t, "711 750 440 400", strings.TrimSpace(run(t, g.Guest, "root", modes)))
	run(t, g.Guest, "root", "chmod 444 /run/secrets/infra/.env; until grep -qs 292 /var/lib/infra-guest/state/instances/*/record.json; do sleep 0.1; done")
	g.Kill()
	g.Start(t)
	require.Equal(t, "711 750 440 444", strings.TrimSpace(run(t, g.Guest, "root", modes)))
}

func TestHookFollowsAChangeUntilItSucceeds(t *testing.T) {
	t.Parallel()
	g := startWithSecrets(t)
	run(t, g.Guest, "root", `mkdir -p /etc/infra; cd /etc/infra; printf '#!/bin/sh\ntest -e /root/works && cat /run/secrets/infra/a /run/secrets/infra/.env >>/root/seen\n' >secret-changed; chmod +x secret-changed`)
	g.rotate("1")
	g.awaitHook(guest.HookFailed)
	g.Kill()
	g.Start(t)
	g.awaitHook(guest.HookFailed)
	run(t, g.Guest, "root", "touch /root/works")
	g.awaitHook("")
	for _, value := range []string{"1", "2"} {
		g.rotate(value)
		g.awaitHook("")
	}
	require.Equal(t, "1122", run(t, g.Guest, "root", "cat /root/seen"))
}
