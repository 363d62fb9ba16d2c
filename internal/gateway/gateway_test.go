package gateway

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/component-base/metrics/testutil"

	"socialweb.computer/infra-apiserver/internal/gateway/proxy"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testport"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/fake"
)

const root = "GET " + host + "/"

func TestUnknownHostsAndReservedPaths(t *testing.T) {
	w := start(t)
	w.get(200, "GET APP.example.net.:443/.well-known/other", header)
	w.get(200, "GET localhost/.infra/ask?domain="+host)
	w.seen.Store(nil)
	for _, request := range []string{
		"other.example.net/", "localhost/.infra/ask?domain=other.example.net", "localhost/.infra/ask", host + "/.infra/other",
		host + "/.well-known/acme-challenge/x", host + "//.well-known/./ACME%2dchallenge/x", host + "/.well-known/pki-validation/x",
	} {
		w.get(404, "GET "+request, header)
	}
	require.Nil(t, w.seen.Load(), "a refused request reached the guest")
	count, err := testutil.GetCounterMetricValue(responses.WithLabelValues("4xx"))
	require.NoError(t, err)
	require.GreaterOrEqual(t, count, 6.0)
}

func TestUnsyncedCachesGive503(t *testing.T) {
	api := fake.NewSimpleClientset()
	g, err := newGateway(api, api, nil, nil, DefaultLimits())
	require.NoError(t, err)
	defer g.runner.Queue.ShutDown()
	for _, target := range []string{"/", askPath + "?domain=" + host, v1alpha1.RouteLoginPath} {
		w := httptest.NewRecorder()
		g.ServeHTTP(w, httptest.NewRequest(http.MethodGet, target, http.NoBody))
		require.Equal(t, 503, w.Code, target)
	}
}

func TestLoginMovesTheTokenToACookie(t *testing.T) {
	w := start(t)
	w.get(401, root)
	w.get(401, root, "X-Infra-Token: "+v1alpha1.HashRouteToken(token))
	w.get(401, root, "Cookie: infra-localhost="+token)
	require.Empty(t, w.get(401, root+".infra/login?token=wrong").header["Set-Cookie"])
	login := w.get(303, root+".infra/login?token="+token).header
	require.Equal(t, []string{"__Host-infra=" + token + "; Path=/; Max-Age=3601; HttpOnly; Secure; SameSite=Lax"}, login["Set-Cookie"])
	require.Equal(t, "/ no-referrer no-store", login.Get("Location")+" "+login.Get("Referrer-Policy")+" "+login.Get("Cache-Control"))
	require.Nil(t, w.seen.Load(), "a login reached the guest")

	w.get(200, root+"?a=1;b=2", `Cookie: a={"b":1}; __Host-infra=`+token, "Cookie: c=2", header, "Referer: https://"+host+"/.infra/login?token="+token)
	seen := w.seen.Load()
	require.Equal(t, host+` /?a=1;b=2 a={"b":1}; c=2`, seen.Host+" "+seen.RequestURI+" "+seen.Header.Get("Cookie"))
	require.NotContains(t, fmt.Sprint(seen.Header), token)

	w.editRoute(func(r *v1alpha1.Route) { r.Host = "app.localhost" })
	w.await(200, "GET app.localhost:7480/", "Cookie: infra-localhost="+token)
	require.NotContains(t, fmt.Sprint(w.seen.Load().Header), token)
	require.Contains(t, w.get(303, "GET app.localhost/.infra/login?token="+token).header["Set-Cookie"],
		"infra-localhost="+token+"; Path=/; Max-Age=3601; HttpOnly; SameSite=Lax")
}

func TestCrossOriginWritesAreRefusedOnlyIfPrivate(t *testing.T) {
	w := start(t, "127.0.0.1")
	const post, foreign = "POST " + host + "/", "Origin: https://other.example.net"
	w.get(200, root, header, foreign)
	w.get(200, post, header, "Origin: https://"+host, "X-Forwarded-Proto: https")
	w.get(403, post, header, "Origin: http://"+host, "X-Forwarded-Proto: https")
	w.get(403, post, header, "Sec-Fetch-Site: same-site")
	w.get(403, post, header, "Origin: null")
	w.get(403, root+"socket", append([]string{header, foreign}, upgrade...)...)
	w.socket(header, "Origin: https://"+host)
	w.editRoute(func(r *v1alpha1.Route) { r.Access = v1alpha1.RoutePublic })
	w.await(200, post, foreign)
	w.socket(foreign)
}

func TestForwardingHeaders(t *testing.T) {
	for trusted, want := range map[string]http.Header{
		"10.0.0.0/8": {"X-Forwarded-For": {"127.0.0.1"}, "X-Forwarded-Host": {host}, "X-Forwarded-Proto": {"http"}, "X-Real-Ip": {"127.0.0.1"}},
		"127.0.0.1":  {"X-Forwarded-For": {"192.0.2.1, 127.0.0.1"}, "X-Forwarded-Host": {"h"}, "X-Forwarded-Proto": {"https"}, "X-Forwarded-Port": {"443"}, "X-Real-Ip": {"192.0.2.1"}},
	} {
		t.Run(trusted, func(t *testing.T) {
			w := start(t, trusted)
			w.get(200, root, header, "X-Forwarded-For: 192.0.2.1", "X-Forwarded-Host: h", "X-Forwarded-Proto: https", "X-Forwarded-Port: 443",
				"X_Forwarded_For: 192.0.2.2", "X-Real-IP: 192.0.2.3", "Forwarded: for=192.0.2.4")
			require.Equal(t, want, w.seen.Load().Header)
		})
	}
}

func TestRealIPIgnoresWhatAVisitorClaims(t *testing.T) {
	w := start(t, "127.0.0.1", "10.0.0.0/8")
	for chain, want := range map[string]string{"192.0.2.9, 2001:db8::1, 10.0.0.1": "2001:db8::1", "10.0.0.2": "10.0.0.2", "192.0.2.9, unknown": ""} {
		w.get(200, root, header, "X-Forwarded-For: "+chain, "X-Real-IP: 192.0.2.9")
		require.Equal(t, want, w.seen.Load().Header.Get("X-Real-IP"), chain)
	}
}

func TestHeadersAreFilteredAndBounded(t *testing.T) {
	w := start(t)
	headers := []string{header}
	for _, cookie := range []string{"a=domain; Path=/", "b=1; Domain=example.net; Secure;domain=net", `c="; dOmAiN =net`, "__Host-infra=1", "=__host-infra=1", "infra-localhost=1"} {
		headers = append(headers, "Want-Set-Cookie: "+cookie)
	}
	require.Equal(t, []string{"a=domain; Path=/", "b=1; Secure", `c="`}, w.get(200, root, headers...).header["Set-Cookie"])
	w.get(200, root, header, "Large: "+strings.Repeat("x", 63<<10))
	w.get(431, root, header, "Large: "+strings.Repeat("x", 64<<10))
}

func TestVisitorReceivesTheCookieOfAListedDomain(t *testing.T) {
	w := startWith(t, func(g *Gateway) { g.cookieDomains = proxy.CookieDomains{"example.net"} })
	reply := w.get(200, root, header, "Want-Set-Cookie: a=1; Domain=example.net", "Want-Set-Cookie: b=1; Domain=example.org")
	require.Equal(t, []string{"a=1; Domain=example.net", "b=1"}, reply.header["Set-Cookie"])
}

// Each change makes the route unusable. The page must name no host, and the route must recover.
func TestUnavailableGuests(t *testing.T) {
	w := start(t)
	guest := func(edit func(*v1alpha1.ComputeContract)) func() func() {
		return func() func() { return w.editGuest("web", edit) }
	}
	infra := func(edit func(*v1alpha1.Infra)) func() func() { return func() func() { return w.editInfra(edit) } }
	closed, err := testport.Free()
	require.NoError(t, err)
	for name, c := range map[string]struct {
		status int
		change func() (undo func())
	}{
		"unknown contract": {503, infra(func(i *v1alpha1.Infra) { i.Spec.Routes[0].Contract = "other" })},
		"superseded":       {503, infra(func(i *v1alpha1.Infra) { i.Status.Requests[0].Superseded = true })},
		"another UID":      {503, infra(func(i *v1alpha1.Infra) { i.Status.Requests[0].UID = "other" })},
		"another owner":    {503, infra(func(i *v1alpha1.Infra) { i.Status.Requests[0].UID = "" })},
		"requesting":       {503, guest(func(c *v1alpha1.ComputeContract) { c.Status.Phase = v1alpha1.ComputeRequesting })},
		"released":         {503, guest(func(c *v1alpha1.ComputeContract) { c.Spec.Release = true })},
		"standby":          {503, guest(func(c *v1alpha1.ComputeContract) { c.Spec.DataRole = v1alpha1.DataStandby })},
		"stopped":          {503, guest(func(c *v1alpha1.ComputeContract) { c.Spec.PowerState = v1alpha1.PowerStopped })},
		"suspended": {503, guest(func(c *v1alpha1.ComputeContract) {
			c.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionGuestStopped, Status: metav1.ConditionTrue}}
		})},
		"two routes of unknown age": {503, func() func() {
			api, other := w.api.SocialwebV1alpha1().EphemeralInfras(), &v1alpha1.EphemeralInfra{ObjectMeta: metav1.ObjectMeta{Name: "web"}}
			other.Spec.Routes = []v1alpha1.Route{{Host: host, Access: v1alpha1.RoutePublic}}
			_, err := api.Create(t.Context(), other, metav1.CreateOptions{})
			require.NoError(t, err)
			return func() { require.NoError(t, api.Delete(t.Context(), "web", metav1.DeleteOptions{})) }
		}},
		"closed port": {502, infra(func(i *v1alpha1.Infra) { i.Spec.Routes[0].Port = int32(netip.MustParseAddrPort(closed).Port()) })},
		"new address": {502, guest(func(c *v1alpha1.ComputeContract) { c.Status.Endpoint = closed })},
		"wrong host key": {502, guest(func(c *v1alpha1.ComputeContract) {
			c.Status.SSHHostKeys[0] = string(testguest.Line(testguest.NewKey(t)))
		})},
	} {
		t.Log(name)
		stream := w.socket(header)
		undo := c.change()
		w.closed(stream)
		page, err := io.ReadAll(w.get(c.status, root, header).body)
		require.NoError(t, err)
		require.NotRegexp(t, `example|127\.0|front|web`, string(page))
		undo()
		w.await(200, root, header)
	}
}

// A visitor has a WebSocket, an event stream, a stalled download and an unanswered request. All four
// must end when the visitor loses access.
func TestStreamsCloseWhenAccessEnds(t *testing.T) {
	for name, c := range map[string]struct {
		public bool
		status int
		end    func(*world)
	}{
		"expired":      {false, 401, func(w *world) { w.clock.Step(time.Hour) }},
		"revoked":      {false, 401, func(w *world) { w.editRoute(func(r *v1alpha1.Route) { r.Links = nil }) }},
		"removed":      {false, 404, func(w *world) { w.editInfra(func(i *v1alpha1.Infra) { i.Spec.Routes = nil }) }},
		"made private": {true, 401, func(w *world) { w.editRoute(func(r *v1alpha1.Route) { r.Access = v1alpha1.RoutePrivate }) }},
	} {
		t.Run(name, func(t *testing.T) {
			w, credential := start(t), header
			if c.public {
				credential = "Accept: */*"
				w.editRoute(func(r *v1alpha1.Route) { r.Access = v1alpha1.RoutePublic })
				w.await(200, root)
			}
			socket, silent := w.socket(credential), w.send(root+"silent", credential)
			events := bufio.NewReader(w.get(200, root+"events", credential).body)
			first, _ := events.ReadString('\n')
			require.Equal(t, "first\n", first)
			w.get(200, root+"download", credential)
			w.awaitStreams(4)
			c.end(w)
			w.awaitStreams(0)
			w.closed(socket)
			w.closed(events)
			require.Equal(t, c.status, w.read(silent).status)
			w.get(c.status, root, credential)
		})
	}
}

func TestRevocationSparesOtherLinks(t *testing.T) {
	w := start(t)
	undo := w.editRoute(func(r *v1alpha1.Route) {
		r.Links = append(r.Links, v1alpha1.RouteLink{Name: "b", SHA256: v1alpha1.HashRouteToken("second")})
	})
	w.await(200, root, "X-Infra-Token: second")
	kept, revoked := w.socket(header), w.socket("X-Infra-Token: second")
	undo()
	w.closed(revoked)
	w.echo(kept)
}

// The API cannot sign certificates. The gateway must keep its connection, and must log in again after
// both the guest and the API have returned.
func TestOutageAndRestart(t *testing.T) {
	w := startWith(t, func(g *Gateway) { g.holdTimeout = 5 * time.Second }) // The hold must outlast a login on a busy machine.
	stream := w.socket(header)
	w.apiDown.Store(true)
	w.echo(w.socket(header))
	w.echo(stream)
	w.agent.Kill()
	w.closed(stream)
	w.await(503, root, header)
	w.agent.Start(t)
	w.apiDown.Store(false)
	w.await(200, root, header)

	w.agent.Kill()
	w.agent.Start(t)
	w.get(200, root, header)
	w.editInfra(func(i *v1alpha1.Infra) { i.Spec.Routes = nil })
	w.eventually(func(c *assert.CollectT) {
		w.gateway.mu.Lock()
		defer w.gateway.mu.Unlock()
		assert.Empty(c, w.gateway.guests)
	})
}

func TestNameFollowsAMove(t *testing.T) {
	w := start(t)
	role := func(name string, role v1alpha1.DataRole) {
		w.editGuest(name, func(c *v1alpha1.ComputeContract) { c.Spec.DataRole = role })
	}
	w.contract("next")
	role("web", v1alpha1.DataActive)
	role("next", v1alpha1.DataStandby)
	w.editInfra(func(i *v1alpha1.Infra) { i.Status.Replacements = entry("next") })
	old := w.socket(header)
	role("web", v1alpha1.DataFenced)
	w.closed(old)
	w.get(503, root, header)
	require.Zero(t, w.count("next").Load(), "the gateway logged in to a Standby guest")

	role("next", v1alpha1.DataActive)
	w.await(200, root, header)
	stream := w.socket(header)
	w.editInfra(func(i *v1alpha1.Infra) {
		i.Status.Requests, i.Status.Replacements, i.Spec.Routes[0].Access = entry("next"), nil, v1alpha1.RoutePublic
	})
	w.await(200, root)
	w.echo(stream)
	require.Equal(t, []int32{1, 1}, []int32{w.count("web").Load(), w.count("next").Load()})
}

// The service sends neither a length nor chunks. The visitor must get a complete response if the service
// closes the connection, and an error if the SSH connection breaks.
func TestBrokenSSHAbortsAnUnframedResponse(t *testing.T) {
	w := start(t)
	body, err := io.ReadAll(w.get(200, root+"unframed", header).body)
	require.NoError(t, err)
	require.Equal(t, "first\n", string(body))

	open := w.get(200, root+"unframed-open", header)
	w.agent.Kill()
	_, err = io.ReadAll(open.body)
	require.ErrorIs(t, err, io.ErrUnexpectedEOF)
}

// A login never finishes. The gateway must cancel the login, and the visitor must get 502.
func TestLoginTimesOut(t *testing.T) {
	w := start(t)
	ended := make(chan error, 1)
	w.gateway.mu.Lock()
	w.gateway.loginTimeout = time.Millisecond
	w.gateway.login = func(ctx context.Context, _ *v1alpha1.ComputeContract) (*client.Client, error) {
		<-ctx.Done()
		ended <- ctx.Err()
		return nil, ctx.Err()
	}
	w.gateway.mu.Unlock()
	w.get(502, root, header)
	require.Len(t, ended, 1, "the login is still running")
	require.ErrorIs(t, <-ended, context.DeadlineExceeded)
}

// The guest never answers the request for a port. The visitor must get 502 after ConnectTimeout has
// passed on the fake clock.
func TestConnectTimesOut(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		silent := proxy.New(func(ctx context.Context, _ int) (net.Conn, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}, nil)
		response, started := httptest.NewRecorder(), time.Now()
		silent.Serve(response, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", nil), 8080)
		require.Equal(t, http.StatusBadGateway, response.Code)
		require.Equal(t, proxy.ConnectTimeout, time.Since(started))
	})
}
