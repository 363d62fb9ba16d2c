package kubectlinfra

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned"
)

// TestRouteCommands runs expose and share against a server without controllers.
func TestRouteCommands(t *testing.T) {
	t.Parallel()
	p := plugin{testdev.Start(t, testdev.Options{})}
	for name, run := range map[string]func(*testing.T, plugin){
		"expose": testExpose, "access": testRouteAccess, "problems": testRouteProblems, "share": testShare, "clone": testCloneHasNoRoutes,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run(t, p)
		})
	}
}

// behindGateway creates an Infra whose status names the given gateway.
func (p plugin) behindGateway(t *testing.T, name, gateway string, names ...string) {
	t.Helper()
	p.create(t, name, contracts(names...)...)
	p.observe(t, name, func(s *v1alpha1.InfraStatus) { s.ObservedGeneration, s.GatewayURL = 1, gateway })
}

// refuses runs a command that must fail with a message that contains the given text.
func (p plugin) refuses(t *testing.T, want, command string) {
	t.Helper()
	r := p.do(t.Context(), strings.Fields(command)...)
	assert.Equal(t, result{code: 1, err: r.err}, r, command)
	assert.Contains(t, r.err, want, command)
}

func testExpose(t *testing.T, p plugin) {
	p.behindGateway(t, "web", "http://*.localhost:7480", "front")
	link := p.run(t, "expose", "web", "8080")
	require.Regexp(t, `^http://web\.localhost:7480/\.infra/login\?token=[\w-]{43}\n$`, link)
	_, token, _ := strings.Cut(strings.TrimSpace(link), "=")
	routes := p.get(t, "web").Spec.Routes
	require.Equal(t, v1alpha1.HashRouteToken(token), routes[0].Links[0].SHA256)
	require.Equal(t, v1alpha1.RoutePrivate, routes[0].Access)
	require.Equal(t, "http://web.localhost:7480/\n", p.run(t, "expose", "web/front", "8080"))
	for command, want := range map[string]string{
		"web 9090": "already leads to port 8080", "web 65536": `invalid port "65536"`, "web back 80": `no contract "back"`, "absent 80": "not found: to see the names",
		"web 80 --host a.example --host b.example/c": "invalid DNS name", "web --public": "requires a guest and a port", "web --host a.example": "specify the port",
		"web --host= --remove": "--host is empty", "web 80 --host a.example b.example": "repeat --host",
		"--remove": "requires a guest or --host", "web 9090 --remove": "no route matches", "web/front front 80": "already names a contract",
	} {
		p.refuses(t, want, "expose "+command)
	}
	require.Equal(t, routes, p.get(t, "web").Spec.Routes)

	require.Equal(t, "https://web.example/\n", p.run(t, "expose", "web", "front", "80", "--host", "web.example", "--public"))
	require.Regexp(t, `^URL .*\nhttps://web.example/ +web +80 +Public +0 .*\nhttp://web.localhost:7480/ +web +8080 +Private +1 .*\n$`, p.run(t, "expose", "web"))
	require.Contains(t, p.run(t, "expose", "web", "-o", "json"), `"url": "https://web.example/"`)
	require.Contains(t, p.do(t.Context(), "expose", "web", "80").err, "requires a DNS record")
	require.NotContains(t, p.do(t.Context(), "expose", "web", "8080").err, "requires a DNS record")
	p.refuses(t, "2 routes match", "expose web --remove")
	p.refuses(t, "no route matches", "expose web --host :80 --remove")
	p.run(t, "expose", "--host", "https://Web.example/", "--remove")
	require.Equal(t, "https://a.example/\nhttps://xn--bcher-kva.example/\n",
		p.run(t, "expose", "web", "80", "--public", "--host", "https://A.example/", "--host", "bücher.example,a.example"))
	require.Len(t, p.get(t, "web").Spec.Routes, 3)
	p.run(t, "expose", "--remove", "--host", "a.example", "--host", "Bücher.example")
	p.run(t, "expose", "web", "front", "--remove")
	require.Empty(t, p.get(t, "web").Spec.Routes)
}

// Only an explicit flag may change who can reach a port, and no command may take another deployment's host.
func testRouteAccess(t *testing.T, p plugin) {
	p.behindGateway(t, "shop", "https://*", "front")
	p.behindGateway(t, "rival", "https://*", "front")
	access := func(args ...string) v1alpha1.RouteAccess {
		p.run(t, append([]string{"expose", "shop", "--host", "shop.example"}, args...)...)
		return p.get(t, "shop").Spec.Routes[0].Access
	}
	p.refuses(t, "--host is required", "expose shop 80")
	require.Equal(t, v1alpha1.RoutePrivate, access("81"))
	require.Equal(t, v1alpha1.RoutePrivate, access("80"))
	require.Equal(t, v1alpha1.RoutePublic, access("80", "--public"))
	require.Equal(t, v1alpha1.RoutePublic, access("80"))
	p.refuses(t, "needs no link", "share shop.example")
	p.refuses(t, "shop.example is public", "expose shop 5432 --host shop.example")
	p.refuses(t, "infra shop already uses the host", "expose rival 80 --host shop.example")
	require.Equal(t, v1alpha1.RoutePrivate, access("80", "--public=false"))

	access("80", "--as-localhost")
	access("80")
	require.True(t, p.get(t, "shop").Spec.Routes[0].AsLocalhost)
	p.refuses(t, "a public route cannot set it", "expose shop 80 --public")
	p.refuses(t, "specify a guest and a port", "expose shop --as-localhost")
	require.Equal(t, v1alpha1.RoutePublic, access("80", "--public", "--as-localhost=false"))
}

func testRouteProblems(t *testing.T, p plugin) {
	p.create(t, "unseen", contracts("front")...)
	p.refuses(t, "no controller has reconciled", "expose unseen 80")
	p.behindGateway(t, "broken", "", "front", "back")
	p.refuses(t, "several contracts", "expose broken 80")
	p.refuses(t, "runs no gateway", "expose broken front 80")
	require.Contains(t, p.do(t.Context(), "expose", "broken", "front", "80", "--host", "broken.example").err, "Warning: the installation runs no gateway")
	p.change(t, "broken", func(o *v1alpha1.Infra) { o.Spec.Contracts[0].Ports = []v1alpha1.ContractPort{{Name: "web", Port: 80}} })
	p.behindGateway(t, "twin", "https://*")
	p.change(t, "twin", func(o *v1alpha1.Infra) {
		compute.MarkRestored(&o.ObjectMeta)
		o.Spec.Routes = []v1alpha1.Route{{Host: "broken.example", Contract: "gone", Port: 80}}
	})
	list := p.run(t, "expose")
	require.Regexp(t, "broken/front .*no gateway.*state Staged.*reachable without a link", list)
	require.Regexp(t, "twin/gone .*infra broken already uses.*no contract gone.*no link is valid", list)
	require.NotContains(t, list, "twin already uses")
	status := p.do(t.Context(), "status").out
	require.Regexp(t, `expose \S*twin --host broken.example --remove`, status)
	require.NotContains(t, status, "twin already uses")
	p.run(t, "share", "broken.example")
	p.run(t, "expose", "broken", "front", "81", "--host", "broken.example")
	require.Len(t, p.get(t, "broken").Spec.Routes[0].Links, 2)
	p.run(t, "expose", "twin/gone", "--remove")
	require.Len(t, p.get(t, "broken").Spec.Routes, 1)
}

func testShare(t *testing.T, p plugin) {
	const host = "wiki.example"
	p.behindGateway(t, "wiki", "https://*", "front")
	p.run(t, "expose", "wiki", "80", "--host", host)
	p.change(t, "wiki", func(o *v1alpha1.Infra) {
		links := make([]v1alpha1.RouteLink, 16)
		for i := range links {
			links[i] = v1alpha1.RouteLink{Name: fmt.Sprint("old", i), SHA256: v1alpha1.HashRouteToken("old"), ExpiresAt: &metav1.Time{Time: time.Unix(1, 0)}}
		}
		o.Spec.Routes[0].Links = links
	})
	require.Contains(t, p.run(t, "share", "https://wiki.example/", "--name", "alice", "--for", "3 days"), "https://wiki.example/.infra/login?token=")
	p.run(t, "share", host+":443", "--name", "bob", "--for", "0")
	require.Regexp(t, `^HOST .*\nwiki.example +alice .*\((3d|2d23h) left\)\nwiki.example +bob +never\n$`, p.run(t, "share", host, "--list"))
	require.Regexp(t, "^alice\nbob\n:", p.run(t, "__complete", "share", host, "--revoke", ""))
	require.Contains(t, p.run(t, "__complete", "share", ""), host)
	for command, want := range map[string]string{
		host + " --name Alice": `invalid link name "Alice": use at most 63 lower case`,
		host + " --name bob":   "already has a link", host + " --revoke carol": `no link "carol"`, host + " --revoke=": `no link ""`, "--for 1h": "specify the host",
		host + " --for=-1h": "negative", host + " --revoke bob --for 1h": "revoke", "absent.example": "no route has the host",
		"wiki": "such as wiki.example",
	} {
		p.refuses(t, want, "share "+command)
	}

	// Two users add seven links each at the same time. No link may be lost.
	var users sync.WaitGroup
	for range 2 {
		users.Go(func() {
			for range 7 {
				r := p.do(t.Context(), "share", host)
				assert.Zero(t, r.code, r.err)
			}
		})
	}
	users.Wait()
	p.refuses(t, "has 16 links", "share "+host)
	p.run(t, "share", host, "--revoke", "alice")
	names := regexp.MustCompile(`wiki.example +(\w+)`).FindAllString(p.run(t, "share"), -1)
	require.Len(t, names, 15)
	require.NotContains(t, strings.Join(names, " "), "alice")

	// A copied manifest must not keep a revoked link.
	p.behindGateway(t, "wiki-copy", "https://*", "front")
	p.change(t, "wiki-copy", func(o *v1alpha1.Infra) { o.Spec.Routes = p.get(t, "wiki").Spec.Routes })
	p.run(t, "share", host, "--revoke", "bob")
	require.Contains(t, p.do(t.Context(), "expose", "wiki", "--host", host, "--remove").err, "now leads to wiki-copy")
	require.NotContains(t, p.run(t, "share", host, "--list"), "bob")
}

func testCloneHasNoRoutes(t *testing.T, p plugin) {
	g := p.dataGuest(t, "original")
	p.change(t, g.name, func(o *v1alpha1.Infra) {
		o.Spec.Routes = []v1alpha1.Route{{Host: "original.example", Contract: "db", Port: 80}}
		o.Spec.TCPRoutes = []v1alpha1.TCPRoute{{Listen: 5432, Contract: "db", Port: 5432}}
	})
	p.run(t, "create", "copy", "--from", "original@latest", "--wait=false")
	require.Empty(t, p.get(t, "copy").Spec.Routes)
	require.Empty(t, p.get(t, "copy").Spec.TCPRoutes)
}

// A local guest shares the loopback interface with the test's web server. The printed link must open
// that server's page until it is revoked, and the routes must not replace the guest.
func TestExposedPageOpens(t *testing.T) {
	t.Parallel()
	p := plugin{testdev.Start(t, testdev.Options{Controller: true, Guests: testguest.Program(t)})}
	page := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTeapot) }))
	t.Cleanup(page.Close)
	_, port, _ := net.SplitHostPort(page.Listener.Addr().String())
	p.create(t, "web", v1alpha1.Contract{Name: "front", State: v1alpha1.ContractRequested, Replace: v1alpha1.ReplaceOnChange})
	p.run(t, "wait", "web", "--for=contract/front=Deployed")
	before := p.get(t, "web").Status.Requests
	link := strings.TrimSpace(p.run(t, "expose", "web", port))

	jar, err := cookiejar.New(nil)
	require.NoError(t, err)
	browser := &http.Client{Jar: jar, Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", strings.Replace(address, "web.localhost", "127.0.0.1", 1))
	}}}
	await := func(want int) {
		testwait.Until(t, http.StatusText(want), func() error {
			request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, link, http.NoBody)
			require.NoError(t, err)
			response, err := browser.Do(request)
			if err == nil && (response.Body.Close() != nil || response.StatusCode != want) {
				err = fmt.Errorf("status = %d, want %d", response.StatusCode, want)
			}
			return err
		})
	}
	await(http.StatusTeapot)
	require.Regexp(t, `web.localhost.* Private +1 +<none>\n$`, p.run(t, "expose"))
	p.run(t, "share", "web.localhost", "--revoke", p.get(t, "web").Spec.Routes[0].Links[0].Name)
	await(http.StatusUnauthorized)
	p.run(t, "expose", "web", port, "--public")
	await(http.StatusTeapot)
	testwait.Until(t, "the controller", func() error {
		if o := p.get(t, "web"); o.Status.ObservedGeneration != o.Generation {
			return fmt.Errorf("observedGeneration = %d, want %d", o.Status.ObservedGeneration, o.Generation)
		}
		return nil
	})
	status := p.get(t, "web").Status
	require.Equal(t, before, status.Requests)
	require.Empty(t, status.Replacements)

	secure := httptest.NewTLSServer(http.NotFoundHandler())
	t.Cleanup(secure.Close)
	r := p.do(t.Context(), "expose", "web", "--host", "secure.localhost", strings.TrimPrefix(secure.URL, "https://127.0.0.1:"))
	require.Equal(t, 1, r.code)
	require.Contains(t, r.err, "speaks only TLS")
}

func TestExposeSaysThatWorkspacesGetNoRoutes(t *testing.T) {
	t.Parallel()
	p := plugin{testdev.Start(t, testdev.Options{Workspaces: true})}
	config := rest.CopyConfig(p.Config)
	config.Host += "/clusters/team"
	p.Client = versioned.NewForConfigOrDie(config)
	web := &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: "web"}, Spec: v1alpha1.InfraSpec{Private: new(true), Contracts: contracts("front")}}
	_, err := p.Client.SocialwebV1alpha1().Infras().Create(t.Context(), web, metav1.CreateOptions{})
	require.NoError(t, err)
	p.observe(t, "web", func(s *v1alpha1.InfraStatus) { s.ObservedGeneration, s.GatewayURL = 1, "http://*.localhost:7480" })

	for _, command := range []string{"expose", "expose web 80", "expose web 80 --host app.example.net", "expose web"} {
		r := p.do(t.Context(), append(strings.Fields(command), "--server", config.Host)...)
		assert.Contains(t, r.out+r.err, "kcp workspaces get no routes", command)
	}
}
