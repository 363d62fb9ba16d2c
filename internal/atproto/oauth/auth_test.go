package oauth

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bluesky-social/indigo/atproto/atcrypto"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

const did = "did:web:alice.example.com"

// fakePDS rotates tokens in the same way as the reference PDS. The tests in test/standalone use the
// real reference PDS instead.
type fakePDS struct {
	sync.Mutex
	refreshes              int
	expired, revoked, down bool
	nonce                  string
	afterRefresh           func()
}

func (p *fakePDS) change(change func()) {
	p.Lock()
	defer p.Unlock()
	change()
}

func (p *fakePDS) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.Lock()
	defer p.Unlock()
	w.Header().Set("DPoP-Nonce", p.nonce)
	refuse := func(status int, name string) {
		w.WriteHeader(status)
		fmt.Fprintf(w, `{"error":%q}`, name)
	}
	claims, _ := base64.RawURLEncoding.DecodeString(strings.Split(r.Header.Get("DPoP")+".", ".")[1])
	hasNonce, isRefresh := bytes.Contains(claims, []byte(p.nonce)), r.URL.Path == "/token"
	switch {
	case isRefresh && p.down:
		refuse(http.StatusBadGateway, "down")
	case isRefresh && !hasNonce:
		refuse(http.StatusBadRequest, "use_dpop_nonce")
	case isRefresh && (p.revoked || r.FormValue("refresh_token") != fmt.Sprint("refresh-", p.refreshes)):
		p.revoked = true
		refuse(http.StatusBadRequest, "invalid_grant")
	case isRefresh:
		p.refreshes, p.expired = p.refreshes+1, false
		fmt.Fprintf(w, `{"access_token":"access-%d","refresh_token":"refresh-%[1]d"}`, p.refreshes)
		if p.afterRefresh != nil {
			p.afterRefresh()
		}
	case !hasNonce:
		refuse(http.StatusUnauthorized, "use_dpop_nonce")
	case p.expired || p.revoked || r.Header.Get("Authorization") != fmt.Sprint("DPoP access-", p.refreshes):
		refuse(http.StatusUnauthorized, "invalid_token")
	default:
		fmt.Fprintf(w, `{"did":%q}`, did)
	}
}

// memoryStore stores a single value in memory. The field failures sets how many of the next Swap
// calls fail.
type memoryStore struct {
	sync.Mutex
	value    []byte
	revision int64
	failures int
}

func (s *memoryStore) Load(context.Context, string) ([]byte, int64, error) {
	s.Lock()
	defer s.Unlock()
	return s.value, s.revision, nil
}

func (s *memoryStore) Swap(_ context.Context, _ string, value []byte, revision int64) (bool, error) {
	s.Lock()
	defer s.Unlock()
	if s.failures > 0 {
		s.failures--
		return false, errors.New("no leader")
	}
	if revision != s.revision {
		return false, nil
	}
	s.value, s.revision = value, revision+1
	return true, nil
}

type world struct {
	*testing.T
	pds     *fakePDS
	store   *memoryStore
	session *Session
	http    *http.Client
}

func newWorld(t *testing.T) *world {
	t.Helper()
	w := &world{T: t, pds: &fakePDS{nonce: "nonce-1"}, store: &memoryStore{}}
	server := httptest.NewServer(w.pds)
	t.Cleanup(server.Close)
	key, err := atcrypto.GeneratePrivateKeyP256()
	require.NoError(t, err)
	w.http, w.session = server.Client(), &Session{
		DID: did, PDS: server.URL, Issuer: server.URL, TokenEndpoint: server.URL + "/token", ExpiresAt: time.Now(),
		DPoPKey: key.Multibase(), Tokens: tokens{"access-0", "refresh-0"},
	}
	return w
}

// replica simulates a server replica by creating a new client that shares the session store. The
// returned function makes one authenticated call with that client.
func (w *world) replica() func() error {
	w.Helper()
	auth, err := NewAuth(w.session, w.store, w.http)
	require.NoError(w, err)
	client, err := atproto.NewClient(atproto.Config{PDS: w.session.PDS, DID: did, Auth: auth, HTTP: w.http})
	require.NoError(w, err)
	return func() error { return client.CheckAuth(w.Context()) }
}

func TestReplicasRefreshOncePerExpiry(t *testing.T) {
	w := newWorld(t)
	replicas := []func() error{w.replica(), w.replica(), w.replica()}
	for round := 1; round <= 5; round++ {
		w.pds.change(func() { w.pds.expired, w.pds.nonce = true, fmt.Sprint("nonce-", round) })
		var calls errgroup.Group
		for i := range 12 {
			calls.Go(replicas[i%len(replicas)])
		}
		require.NoError(t, calls.Wait())
		require.Equal(t, round, w.pds.refreshes)
	}
	require.NotContains(t, string(w.store.value), "refresh-", "the stored tokens are not encrypted")
}

func TestIdleReplicaRefreshesTokensThatItAdoptedTooLate(t *testing.T) {
	w := newWorld(t)
	idle, busy := w.replica(), w.replica()
	require.NoError(t, idle())
	w.pds.change(func() { w.pds.expired = true })
	require.NoError(t, busy())
	w.pds.change(func() { w.pds.expired, w.pds.nonce = true, "nonce-2" })
	require.NoError(t, idle())
	require.NoError(t, w.replica()(), "a restarted replica must not use the login's tokens")
	require.Equal(t, 2, w.pds.refreshes)
}

func TestStoreOutageDoesNotLoseTheSession(t *testing.T) {
	w := newWorld(t)
	call := w.replica()
	w.pds.expired, w.store.failures = true, 1
	require.ErrorIs(t, call(), atproto.ErrUnavailable)
	require.Zero(t, w.pds.refreshes, "the tokens were refreshed without the lock")
	w.pds.change(func() { w.pds.afterRefresh = func() { w.store.Lock(); w.store.failures = 3; w.store.Unlock() } })
	require.NoError(t, call())
	require.NoError(t, w.replica()())
	require.Equal(t, 1, w.pds.refreshes)
}

func TestExpiredLockLeavesItsHolderTimeToSave(t *testing.T) {
	w := newWorld(t)
	holder, err := newVault(w.store, w.session)
	require.NoError(t, err)
	_, err = holder.swap(t.Context(), state{Tokens: w.session.Tokens, LockedUntil: time.Now().Add(-time.Hour)})
	require.NoError(t, err)
	w.pds.refreshes = 1 // the lock's holder has already used the stored refresh token
	var other errgroup.Group
	other.Go(w.replica())
	testwait.Until(t, "the grace period", func() error {
		if s, err := holder.load(t.Context()); err != nil || !s.Extended {
			return errors.Join(err, errors.New("the lock was not extended"))
		}
		return nil
	})
	require.NoError(t, holder.replace(t.Context(), w.session.Tokens, tokens{"access-1", "refresh-1"}))
	require.NoError(t, other.Wait())
}

func TestFailedRefresh(t *testing.T) {
	w := newWorld(t)
	call := w.replica()
	w.pds.expired, w.pds.down = true, true
	require.ErrorIs(t, call(), atproto.ErrUnavailable)
	w.pds.change(func() { w.pds.down = false })
	require.NoError(t, w.replica()(), "the outage left the session locked")

	w.pds.change(func() { w.pds.revoked = true })
	err := call()
	require.ErrorIs(t, err, atproto.ErrUnauthorized)
	require.ErrorContains(t, err, "log in again")
	require.NotContains(t, err.Error(), "refresh-")
}

func TestSessionIsNeverPrinted(t *testing.T) {
	s := newWorld(t).session
	data, err := json.Marshal(s)
	require.NoError(t, err)
	parsed, err := ParseSession(data)
	require.NoError(t, err)
	require.Equal(t, s.DPoPKey, parsed.DPoPKey)
	_, err = ParseSession(bytes.Replace(data, []byte(did), []byte("alice"), 1))
	require.ErrorIs(t, err, errInvalidSession)
	require.Equal(t, strings.Repeat("OAuth session of "+did, 3), fmt.Sprintf("%v%+v%#v", s, *s, s))
}
