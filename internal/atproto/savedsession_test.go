package atproto

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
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
