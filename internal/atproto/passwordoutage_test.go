package atproto

import (
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	testclock "k8s.io/utils/clock/testing"
)

const loginMethod = "com.atproto.server.createSession"

func proxyPage(status int) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		w.WriteHeader(status)
		_, _ = io.WriteString(w, "<html>Access denied</html>")
	}
}

// A PDS counts a login against its limit even if the entryway behind it fails.
func TestOutageCostsFewLogins(t *testing.T) {
	for name, fail := range map[string]http.HandlerFunc{
		"an entryway that is down":  status(http.StatusBadGateway),
		"a lost response":           hangUp,
		"a proxy that forbids":      proxyPage(http.StatusForbidden),
		"a proxy that wants a user": proxyPage(http.StatusUnauthorized),
	} {
		t.Run(name, func(t *testing.T) {
			s := newSessionPDS(t)
			clk := testclock.NewFakeClock(start)
			c := s.client(t, clk)
			s.on(loginMethod, fail)
			for range 3600 {
				err := put(c)
				require.ErrorIs(t, err, ErrUnavailable)
				require.NotErrorIs(t, err, ErrUnauthorized)
				clk.Step(time.Second)
			}
			require.Less(t, s.logins(), 15)

			s.on(loginMethod, func(w http.ResponseWriter, _ *http.Request) { s.set(func() { s.issue(w) }) })
			clk.Step(8 * time.Minute)
			require.NoError(t, put(c))
		})
	}
}

func TestLoginThatReachesNobodyIsNotDelayed(t *testing.T) {
	cfg := Config{PDS: "http://localhost:1", DID: testDID, Clock: testclock.NewFakeClock(start)}
	var attempts refusingTransport
	cfg.HTTP = &http.Client{Transport: &attempts}
	auth, err := NewPasswordAuth(cfg, Credentials{Identifier: "alice.test", Password: "pw"})
	require.NoError(t, err)
	for range 3 {
		require.ErrorIs(t, auth.Renew(t.Context(), 0), ErrUnavailable)
	}
	require.EqualValues(t, 3, attempts)
}

// refusingTransport counts requests, and fails them before they are sent.
type refusingTransport int

func (r *refusingTransport) RoundTrip(*http.Request) (*http.Response, error) {
	*r++
	return nil, io.ErrClosedPipe
}

// A PDS drops the headers of its entryway's limit, and sends those of its own limit.
func TestLoginLimitStatesNoUnknownTime(t *testing.T) {
	s := newSessionPDS(t)
	s.on(loginMethod, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("RateLimit-Limit", "30")
		w.Header().Set("RateLimit-Remaining", "29")
		w.Header().Set("RateLimit-Reset", "300")
		reply(w, http.StatusTooManyRequests, xrpcError("RateLimitExceeded", ""))
	})
	err := put(s.client(t, nil))
	require.ErrorIs(t, err, ErrRateLimited)
	require.NotContains(t, err.Error(), "retry after")
}
