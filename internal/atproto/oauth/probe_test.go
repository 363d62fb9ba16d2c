package oauth

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
)

// sessionAt returns an OAuth session for the first account of pds. The embedded PDS has no OAuth,
// so a proxy exchanges the session's access token for that of a password session.
func sessionAt(t *testing.T, pds *testpds.Server) *Session {
	t.Helper()
	alice := pds.Clients()["alice"]
	var password struct {
		AccessJwt string `json:"accessJwt"`
	}
	login := map[string]string{"identifier": alice.DID, "password": alice.Password}
	require.NoError(t, alice.Procedure(t.Context(), "com.atproto.server.createSession", login, &password))
	target, err := url.Parse(pds.URL)
	require.NoError(t, err)
	proxy := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(target)
		if r.In.Header.Get("Authorization") == "DPoP access-0" {
			r.Out.Header.Set("Authorization", "Bearer "+password.AccessJwt)
		}
	}})
	t.Cleanup(proxy.Close)
	session := newWorld(t).session
	session.DID = alice.DID
	session.PDS = proxy.URL
	return session
}

func TestNewSessionRequiresSwap(t *testing.T) {
	for name, tc := range map[string]struct {
		start func(testing.TB, testpds.Options) *testpds.Server
		want  error
	}{
		"a PDS that swaps":            {start: testpds.StartDev},
		"a PDS that ignores the swap": {start: testpds.StartWithoutSwap, want: atproto.ErrUnsuitable},
	} {
		t.Run(name, func(t *testing.T) {
			pds := tc.start(t, testpds.Options{})
			resolver := &atproto.DIDResolver{PLCURL: pds.PLCURL, HTTP: http.DefaultClient}
			var warnings strings.Builder
			require.ErrorIs(t, sessionAt(t, pds).RequireSwap(t.Context(), resolver, &warnings), tc.want)
			require.Empty(t, warnings.String())
		})
	}
}

func TestProbeKeepsTheTokensOfANewSession(t *testing.T) {
	w := newWorld(t)
	w.pds.expired = true
	var warnings strings.Builder
	require.NoError(t, w.session.RequireSwap(t.Context(), &atproto.DIDResolver{HTTP: w.http}, &warnings))
	require.Contains(t, warnings.String(), "it is unknown whether")
	require.Zero(t, w.pds.refreshes, "a refresh invalidates the tokens that the caller saves")
}
