package atproto

import (
	"context"
	"crypto/cipher"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
)

// memorySessions is an in-memory SessionStore. It is not safe for concurrent use.
type memorySessions struct {
	values map[string][]byte
	err    error
}

func (m *memorySessions) Load(_ context.Context, key string) ([]byte, int64, error) {
	return m.values[key], 1, m.err
}

func (m *memorySessions) Swap(_ context.Context, key string, value []byte, _ int64) (bool, error) {
	m.values[key] = value
	return true, nil
}

func TestSavedSessionReplacesLogins(t *testing.T) {
	pds, store := newSessionPDS(t), &memorySessions{values: map[string][]byte{}}
	start := func(pds *sessionPDS, password string) *Client {
		cfg := pds.config(t)
		auth, err := NewPasswordAuth(cfg, Credentials{Identifier: "alice.test", Password: password})
		require.NoError(t, err)
		auth.SaveIn(store, "default")
		cfg.Auth = auth
		c, err := NewClient(cfg)
		require.NoError(t, err)
		return c
	}
	first := start(pds, "pw")
	require.NoError(t, put(first))
	require.NoError(t, put(start(pds, "pw")))
	require.NoError(t, put(first), "a replica must continue with the token that another replica saved")
	require.Equal(t, 1, pds.logins())
	for _, value := range store.values {
		require.NotContains(t, string(value), "refresh-")
	}

	require.ErrorIs(t, put(start(pds, "wrong")), ErrUnauthorized, "another password must not resume the session")
	other := newSessionPDS(t)
	require.NoError(t, put(start(other, "pw")))
	require.Zero(t, other.refreshes(), "the token must not go to another PDS")

	pds.set(func() { pds.refresh = "revoked" })
	require.NoError(t, put(start(pds, "pw")))
	store.err = errors.New("the store is unavailable")
	require.NoError(t, put(start(pds, "pw")))
	require.Equal(t, 4, pds.logins())
}

// savedIn returns the saved session that a new process would use.
func savedIn(t *testing.T, store SessionStore, password string) *savedSession {
	t.Helper()
	auth, err := NewPasswordAuth(Config{PDS: "https://pds.example.com", DID: testDID}, Credentials{Password: password})
	require.NoError(t, err)
	auth.SaveIn(store, "default")
	return auth.saved
}

func TestSessionSavedBy7fcff242Opens(t *testing.T) {
	sealed, err := hex.DecodeString("89836a4fa25574ece27ff893119eaeaabf677d6718639ec62dcb9ae0ac96865494102d5e4bd9bcd05e")
	require.NoError(t, err)
	store := &memorySessions{values: map[string][]byte{"password-e7a8db4a92f5bf7c74443336bc03a40d": sealed}}
	require.Equal(t, "refresh-token", savedIn(t, store, "abcd-efgh-ijkl-mnop").load(t.Context()))
}

func TestOnlyARandomPasswordIsNotStretched(t *testing.T) {
	generated := testpds.StartDev(t, testpds.Options{}).Accounts[0].Password
	for _, c := range []struct {
		password, scope string
		want            bool
	}{
		{"abcd-efgh-ijkl-mnop", "com.atproto.appPass", false},
		{"abcd-efgh-ijkl-mnop", "com.atproto.appPassPrivileged", false},
		{"abcd-efgh-ijkl-mnop", "com.atproto.access", true},
		{"abcd-efgh-ijkl-mnop", "", true},
		{generated, "com.atproto.access", false},
	} {
		store, stretched := &memorySessions{values: map[string][]byte{}}, 0
		start := func() *savedSession {
			s := savedIn(t, store, c.password)
			derive := s.stretched
			s.stretched = func() (cipher.AEAD, error) {
				stretched++
				return derive()
			}
			return s
		}
		require.Empty(t, start().load(t.Context()))
		require.Zero(t, stretched, "an empty store requires no key")

		access := "header." + base64.RawURLEncoding.EncodeToString([]byte(`{"scope":"`+c.scope+`"}`)) + ".signature"
		start().save(t.Context(), session{AccessJwt: access, RefreshJwt: "refresh-token"})
		require.Equal(t, c.want, stretched > 0, "stretched to save with %+v", c)
		require.Equal(t, "refresh-token", start().load(t.Context()))
		require.Equal(t, c.want, stretched > 0, "stretched to load with %+v", c)
	}
}
