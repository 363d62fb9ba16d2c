package kubectlinfra

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/client-go/rest"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/routing"
	"socialweb.computer/infra-apiserver/internal/gateway/proxy"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestWaitForANameEndsWithItsCause(t *testing.T) {
	t.Parallel()
	failure := func(reason, message string) *v1alpha1.CertificateFailure {
		return &v1alpha1.CertificateFailure{Host: "app.example.net", Reason: reason, Message: message}
	}
	earlier := failure(v1alpha1.ReasonValidationUnreachable, "earlier")
	for name, c := range map[string]struct {
		reach   reach
		failure *v1alpha1.CertificateFailure
		over    bool
		cause   string
	}{
		"the service answers":          {reachedService, earlier, true, ""},
		"nothing listens in the guest": {reachedGateway, nil, true, "check the port"},
		"the first attempt runs":       {reachedNothing, failure(v1alpha1.ReasonCertificatePending, ""), false, "Wait"},
		"a proxy uses port 80":         {reachedLoop, earlier, true, "Full (strict)"},
		"the status lags":              {reachedService, failure(v1alpha1.ReasonCertificatePending, ""), false, ""},
		"the authority is unknown":     {reachedPort, nil, false, "no certificate that this machine trusts"},
		"only this client is cut off":  {reachedNothing, nil, false, "open port 443"},
		"no DNS record":                {reachedNothing, failure(v1alpha1.ReasonDNSRecordMissing, ""), true, "Point the name's DNS record"},
		"the port is still closed":     {reachedNothing, earlier, true, "open its ports 80 and 443"},
		"the user has opened the port": {reachedPort, earlier, false, "earlier"},
		"the next attempt fails too":   {reachedPort, failure(v1alpha1.ReasonWrongServer, "later"), true, "later. Another server answers"},
		"the authority's limit":        {reachedPort, failure(v1alpha1.ReasonAuthorityLimit, ""), true, "authority's limit"},
	} {
		w := nameWait{host: "app.example.net", earlier: earlier}
		assert.Equal(t, c.over, w.observe(visitResult{c.reach, errors.New("details")}, c.failure, time.Now()), name)
		if c.cause == "" {
			assert.NoError(t, w.cause, name)
		} else {
			assert.ErrorContains(t, w.cause, c.cause, name)
		}
	}
}

func TestVisitTellsTheGatewayFromOtherServers(t *testing.T) {
	t.Parallel()
	gateway := func(front http.Handler) http.Handler {
		mux := http.NewServeMux()
		mux.Handle("/.infra/", &proxy.Error{Status: http.StatusNotFound})
		mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
			assert.Equal(t, "token", r.Header.Get(proxy.TokenHeader))
			front.ServeHTTP(w, r)
		})
		return mux
	}
	loop := http.NewServeMux()
	loop.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, "http://"+r.Host+r.URL.Path, http.StatusPermanentRedirect)
	})
	for handler, want := range map[http.Handler]reach{
		loop:                         reachedLoop,
		http.NewServeMux():           reachedNothing,
		gateway(proxy.ErrBadGateway): reachedGateway,
		gateway(&proxy.Error{Status: http.StatusUnauthorized}): reachedService,
		gateway(http.NotFoundHandler()):                        reachedService,
	} {
		server := httptest.NewServer(handler)
		assert.Equal(t, want, visitName(t.Context(), server.URL+"/", "token").reach)
		server.Close()
	}
}

func TestOnlyAMissingPermissionSkipsTheWaitForAName(t *testing.T) {
	t.Parallel()
	await := func(status int) error {
		server := httptest.NewServer(&proxy.Error{Status: status})
		defer server.Close()
		c, err := client.New(&rest.Config{Host: server.URL})
		require.NoError(t, err)
		return (&exposeOptions{timeout: time.Minute}).awaitNames(t.Context(), c, []exposure{{}})[0]
	}
	require.NoError(t, await(http.StatusForbidden))
	require.ErrorContains(t, await(http.StatusServiceUnavailable), "the state of the certificates is unknown")
}

// The first name answers only after the second one has been visited.
func TestNamesAreAwaitedTogether(t *testing.T) {
	t.Parallel()
	var visited atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/second/.infra/" {
			visited.Store(true)
		}
		if strings.HasSuffix(r.URL.Path, "/.infra/") && visited.Load() {
			w.Header().Set(proxy.ErrorHeader, "NotFound")
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"items": [{"status": {"https": {}}}]}`)
	}))
	t.Cleanup(server.Close)
	c, err := client.New(&rest.Config{Host: server.URL})
	require.NoError(t, err)
	var out strings.Builder
	o := &exposeOptions{Streams: Streams{Err: &out, Clock: clock.RealClock{}}, timeout: time.Minute}
	exposed := []exposure{{Route: routing.Route{URL: server.URL + "/first/"}}, {Route: routing.Route{URL: server.URL + "/second/"}}}
	require.Equal(t, []error{nil, nil}, o.awaitNames(t.Context(), c, exposed))
	require.Equal(t, 2, strings.Count(out.String(), "answers over HTTPS"))
}

func TestAServiceThatRedirectsForeverDoesNotAnswer(t *testing.T) {
	t.Parallel()
	other := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		t.Error("another server has received the route's token")
	}))
	defer other.Close()
	for name, c := range map[string]struct {
		redirects    map[string]string
		cookie, loop bool
	}{
		"to itself":         {redirects: map[string]string{"/": "http://HOST/"}, loop: true},
		"to another scheme": {redirects: map[string]string{"/": "https://HOST"}, loop: true},
		"to port 443":       {redirects: map[string]string{"/": "https://127.0.0.1:443/"}, loop: true},
		"at the login":      {redirects: map[string]string{"/": "/login", "/login": "/login"}, loop: true},
		"to the login":      {redirects: map[string]string{"/": "/login"}},
		"to set a cookie":   {redirects: map[string]string{"/": "/"}, cookie: true},
		"to another server": {redirects: map[string]string{"/": other.URL}},
		"to an invalid URL": {redirects: map[string]string{"/": "%"}},
	} {
		mux := http.NewServeMux()
		mux.Handle("/.infra/", &proxy.Error{Status: http.StatusNotFound})
		mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
			assert.Equal(t, "token", r.Header.Get(proxy.TokenHeader), name)
			if c.cookie {
				w.Header().Set("Set-Cookie", "session=1")
			}
			if to := c.redirects[r.URL.Path]; to != "" && len(r.Cookies()) == 0 {
				w.Header().Set("Location", strings.ReplaceAll(to, "HOST", r.Host))
				w.WriteHeader(http.StatusPermanentRedirect)
			}
		})
		server := httptest.NewServer(mux)
		w := nameWait{host: "app.example.net"}
		assert.True(t, w.observe(visitName(t.Context(), server.URL+"/", "token"), nil, time.Now()), name)
		server.Close()
		if c.loop {
			assert.ErrorContains(t, w.cause, "forwardedHeaders.trustedIPs", name)
		} else {
			assert.NoError(t, w.cause, name)
		}
	}
}
