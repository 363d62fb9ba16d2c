package atproto

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"
	testclock "k8s.io/utils/clock/testing"

	"socialweb.computer/infra-apiserver/internal/testutil/testsleep"
)

// sessionPDS is a fake PDS that issues and validates session tokens.
type sessionPDS struct {
	*fakePDS
	did string

	mu              sync.Mutex
	n               int
	access, refresh string
	// If passwordWrong is true, the PDS rejects logins. If refreshWrong is true, it rejects token
	// refreshes.
	passwordWrong, refreshWrong bool
}

func newSessionPDS(t *testing.T) *sessionPDS {
	s := &sessionPDS{fakePDS: newFakePDS(t), did: testDID}
	s.on("com.atproto.server.createSession", func(w http.ResponseWriter, r *http.Request) {
		var in createSessionInput
		_ = json.NewDecoder(r.Body).Decode(&in)
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.passwordWrong || in.Password != "pw" {
			reply(w, 401, xrpcError("AuthenticationRequired", "Invalid identifier or password"))
			return
		}
		s.issue(w)
	})
	s.on("com.atproto.server.refreshSession", func(w http.ResponseWriter, r *http.Request) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.refreshWrong || r.Header.Get("Authorization") != "Bearer "+s.refresh {
			reply(w, 400, xrpcError("ExpiredToken", "Token has been revoked"))
			return
		}
		s.issue(w)
	})
	s.on(putMethod, func(w http.ResponseWriter, r *http.Request) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if r.Header.Get("Authorization") != "Bearer "+s.access {
			reply(w, 400, xrpcError("ExpiredToken", "Token has expired"))
			return
		}
		reply(w, 200, map[string]any{"uri": "at://x", "cid": someCID})
	})
	return s
}

// issue responds with new tokens. The caller must hold s.mu.
func (s *sessionPDS) issue(w http.ResponseWriter) {
	s.n++
	s.access, s.refresh = fmt.Sprintf("access-%d", s.n), fmt.Sprintf("refresh-%d", s.n)
	reply(w, 200, map[string]any{"did": s.did, "accessJwt": s.access, "refreshJwt": s.refresh})
}

func (s *sessionPDS) set(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *sessionPDS) logins() int    { return s.count("com.atproto.server.createSession") }
func (s *sessionPDS) refreshes() int { return s.count("com.atproto.server.refreshSession") }

func (s *sessionPDS) client(t *testing.T, clk clock.WithTicker) *Client {
	t.Helper()
	cfg := s.config(t)
	if clk != nil {
		cfg.Clock = clk
	}
	auth, err := NewPasswordAuth(cfg, Credentials{Identifier: "alice.test", Password: "pw"})
	if err != nil {
		t.Fatal(err)
	}
	cfg.Auth = auth
	c, err := NewClient(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// In this test, several concurrent calls find that the token has expired. They must share one token
// refresh, and all of them must succeed.
func TestRefreshIsSingleFlight(t *testing.T) {
	s := newSessionPDS(t)
	c := s.client(t, nil)
	for round := 1; round <= 3; round++ {
		s.set(func() { s.access = "expired" })
		var wg sync.WaitGroup
		for range 20 {
			wg.Go(func() {
				if err := put(c); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		if s.logins() != 1 || s.refreshes() != round-1 {
			t.Fatalf("round %d: got %d logins and %d refreshes, want 1 login and 1 refresh per later round", round, s.logins(), s.refreshes())
		}
	}
}

// Each token has a generation number, and a caller passes that number to Renew. In this test, two
// callers call Renew concurrently, one for an outdated token and one for the current token. The
// first call has nothing to do, but the second call must still renew the token.
func TestEachGenerationIsRenewed(t *testing.T) {
	s := newSessionPDS(t)
	c := s.client(t, nil)
	if err := put(c); err != nil {
		t.Fatal(err)
	}
	auth := c.cfg.Auth.(*PasswordAuth)
	_, now := auth.token()
	auth.mu.Lock() // block both calls until both have started
	var wg sync.WaitGroup
	for _, generation := range []uint64{now - 1, now} {
		wg.Go(func() {
			if err := auth.Renew(t.Context(), generation); err != nil {
				t.Error(err)
			}
		})
		time.Sleep(10 * time.Millisecond) // long enough for the calls to be merged if the code is wrong
	}
	auth.mu.Unlock()
	wg.Wait()
	if _, renewed := auth.token(); renewed != now+1 || s.refreshes() != 1 {
		t.Errorf("got generation %d after %d and %d refreshes, want the next generation and 1 refresh", renewed, now, s.refreshes())
	}
}

func TestLogoutEndsTheSession(t *testing.T) {
	s := newSessionPDS(t)
	var ended string
	s.on("com.atproto.server.deleteSession", func(_ http.ResponseWriter, r *http.Request) { ended = r.Header.Get("Authorization") })
	c := s.client(t, nil)
	auth := c.cfg.Auth.(*PasswordAuth)
	if err := auth.Logout(t.Context()); err != nil || ended != "" {
		t.Errorf("Logout without a session: got %v and a call with %q, want no error and no call", err, ended)
	}
	if err := put(c); err != nil {
		t.Fatal(err)
	}
	if err := auth.Logout(t.Context()); err != nil || ended != "Bearer refresh-1" {
		t.Errorf("Logout: got %v and a call with %q, want a call with the refresh token", err, ended)
	}
	if err := put(c); err != nil || s.logins() != 2 || s.refreshes() != 0 {
		t.Errorf("put after Logout: got %v, %d logins and %d refreshes; want success, 2 and 0", err, s.logins(), s.refreshes())
	}
}

func TestRefusedRefreshLogsInAgain(t *testing.T) {
	s := newSessionPDS(t)
	c := s.client(t, nil)
	if err := put(c); err != nil {
		t.Fatal(err)
	}
	s.set(func() { s.access, s.refreshWrong = "revoked", true })
	if err := put(c); err != nil {
		t.Fatal(err)
	}
	if s.logins() != 2 || s.refreshes() != 1 {
		t.Errorf("got %d logins and %d refreshes, want 2 and 1", s.logins(), s.refreshes())
	}
}

// After the PDS rejects a login, the client must wait before it tries again, because a PDS
// rate-limits logins.
func TestRefusedLoginHoldsOff(t *testing.T) {
	s := newSessionPDS(t)
	clk := &testsleep.Clock{WithTicker: testclock.NewFakeClock(time.Unix(1_800_000_000, 0))}
	c := s.client(t, clk)
	s.set(func() { s.passwordWrong = true })
	for range 5 {
		if err := put(c); !errors.Is(err, ErrUnauthorized) {
			t.Fatal(err)
		}
	}
	if s.logins() != 1 {
		t.Errorf("got %d logins with a wrong password, want 1", s.logins())
	}
	s.set(func() { s.passwordWrong = false })
	clk.Sleep(loginHoldOff)
	if err := put(c); err != nil {
		t.Errorf("after the hold-off: %v", err)
	}
}

// In this test, the client retries with a wrong password for a whole day. The retries must use only
// a small part of the PDS's daily login limit.
func TestWrongPasswordDoesNotExhaustDailyLogins(t *testing.T) {
	s := newSessionPDS(t)
	clk := testclock.NewFakeClock(time.Unix(1_800_000_000, 0))
	c := s.client(t, clk)
	s.set(func() { s.passwordWrong = true })
	for range 24 * 60 * 2 {
		if err := put(c); !errors.Is(err, ErrUnauthorized) {
			t.Fatal(err)
		}
		clk.Step(30 * time.Second)
	}
	if n := s.logins(); n < 5 || n > 20 {
		t.Errorf("got %d logins in a day, want 5 to 20", n)
	}
}

func TestSessionOfAnotherAccount(t *testing.T) {
	s := newSessionPDS(t)
	c := s.client(t, nil)
	s.set(func() { s.did = "did:plc:other" })
	if err := put(c); !errors.Is(err, ErrUnauthorized) || !strings.Contains(err.Error(), "did:plc:other") {
		t.Errorf("got %v, want ErrUnauthorized with the other account's DID", err)
	}
	if s.count(putMethod) != 0 {
		t.Error("a write was sent with another account's token")
	}
}

// In this test, a write needs a new token, but the token refresh fails. The error must show that
// the write was not applied. The client must not fall back to a new login.
func TestSessionServiceDown(t *testing.T) {
	s := newSessionPDS(t)
	c := s.client(t, nil)
	if err := put(c); err != nil {
		t.Fatal(err)
	}
	s.set(func() { s.access = "expired" })
	for name, h := range map[string]http.HandlerFunc{"500": status(500), "hang-up": hangUp, "not json": func(http.ResponseWriter, *http.Request) {}} {
		s.on("com.atproto.server.refreshSession", h)
		if err := put(c); errors.Is(err, ErrUnknownOutcome) || !(errors.Is(err, ErrUnavailable) || errors.Is(err, ErrBadData)) {
			t.Errorf("%s: got %v, want ErrUnavailable or ErrBadData with a known outcome", name, err)
		}
	}
	if s.logins() != 1 {
		t.Errorf("got %d logins, want 1", s.logins())
	}
}

func TestLoginLimitIsRemembered(t *testing.T) {
	s := newSessionPDS(t)
	s.on("com.atproto.server.createSession", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Retry-After", "120")
		reply(w, 429, xrpcError("RateLimitExceeded", ""))
	})
	c := s.client(t, testclock.NewFakeClock(time.Unix(1_800_000_000, 0)))
	for range 3 {
		if err := put(c); !errors.Is(err, ErrRateLimited) || RetryAfter(err) != 2*time.Minute {
			t.Errorf("got %v, want ErrRateLimited with a delay of 2 minutes", err)
		}
	}
	if s.logins() != 1 {
		t.Errorf("got %d logins, want 1", s.logins())
	}
	if !c.Budget().PausedUntil().IsZero() {
		t.Error("a login limit paused the reads")
	}
}

func TestCredentialsPrintWithoutPassword(t *testing.T) {
	c := Credentials{Identifier: "alice.test", Password: "hunter2"}
	for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%q", "%x", "%d"} {
		if got := fmt.Sprintf(verb, c); strings.Contains(got, "hunter2") || strings.Contains(got, fmt.Sprintf("%x", "hunter2")) || !strings.Contains(got, "alice.test") {
			t.Errorf("%s printed %s, want the identifier without the password", verb, got)
		}
	}
}

// rsky refuses a refresh token with InvalidRequest.
func TestAnyRefusalOfCredentialsLeadsToALoginWithBackoff(t *testing.T) {
	s := newSessionPDS(t)
	clk := testclock.NewFakeClock(start)
	c := s.client(t, &testsleep.Clock{WithTicker: clk})
	require.NoError(t, put(c))

	s.set(func() { s.access = "expired" })
	s.respond("com.atproto.server.refreshSession", 503, nil)
	require.ErrorIs(t, put(c), ErrUnavailable)
	require.Equal(t, 1, s.logins(), "logins during an outage")

	s.respond("com.atproto.server.refreshSession", 400, xrpcError("InvalidRequest", "bad token"))
	require.NoError(t, put(c))
	require.Equal(t, 2, s.logins())

	s.set(func() { s.access = "expired" })
	s.respond("com.atproto.server.createSession", 400, xrpcError("InvalidRequest", "bad password"))
	for range 3 {
		require.ErrorIs(t, put(c), ErrUnauthorized)
	}
	require.Equal(t, 3, s.logins(), "logins before the backoff ends")
	clk.Step(loginHoldOff + time.Second)
	require.ErrorIs(t, put(c), ErrUnauthorized)
	require.Equal(t, 4, s.logins())
}
