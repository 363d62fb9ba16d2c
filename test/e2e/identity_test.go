//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"

	authenticationv1 "k8s.io/api/authentication/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/testutil/testplane"
	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

// asMaster contains the identity headers that the front proxy would send for an admin.
var asMaster = []string{"X-Remote-User: admin", "X-Remote-Group: system:masters", "X-Remote-Uid: 1", "X-Remote-Extra-Scopes: all"}

// The test connects directly to the server's port. The server must trust identity headers only if
// the client presents the front proxy's certificate. It must trust any other client certificate
// only if the cluster's CA signed that certificate.
func TestAuthenticationWithoutAggregator(t *testing.T) {
	t.Parallel()
	foreign, err := testplane.NewAuthority("cluster") // This CA has the same name as the real one.
	if err != nil {
		t.Fatal(err)
	}
	proxyOf, err := testplane.NewAuthority("front-proxy")
	if err != nil {
		t.Fatal(err)
	}
	nobody := plane.ConfigFor(t, "nobody")
	for name, c := range map[string]struct {
		config *rest.Config
		forged bool
		code   int
		user   string // the user that the 403 message must name
	}{
		"anonymous":                          {plane.Anonymous(), false, 403, "system:anonymous"},
		"only headers":                       {plane.Anonymous(), true, 403, "system:anonymous"},
		"a user of the cluster":              {nobody, false, 403, "nobody"},
		"a user of the cluster with headers": {nobody, true, 403, "nobody"},
		"a user named like the front proxy, with headers":   {plane.ConfigFor(t, "front-proxy-client"), true, 403, "front-proxy-client"},
		"a certificate of a foreign authority":              {with(t, foreign, "admin", "system:masters"), false, 401, ""},
		"a certificate of a foreign authority with headers": {with(t, proxyOf, "front-proxy-client"), true, 401, ""},
		"a certificate of our serving authority":            {with(t, plane.ServingAuthority(), "admin", "system:masters"), false, 401, ""},
		"the front proxy's authority, another name":         {plane.ConfigWith(plane.FrontProxy(t, "intruder")), true, 401, ""},
		"the front proxy without headers":                   {plane.ConfigWith(plane.FrontProxy(t, "front-proxy-client")), false, 401, ""},
		"an invalid token":                                  {withToken("none"), true, 401, ""},
		"a service account's token":                         {withToken(accountToken(t)), true, 403, "system:serviceaccount:default:default"},
		"an admin of the cluster":                           {plane.Config(), false, 200, ""},
		"the front proxy":                                   {plane.ConfigWith(plane.FrontProxy(t, "front-proxy-client")), true, 200, ""},
	} {
		t.Run(name, func(t *testing.T) {
			for _, replica := range plane.Replicas {
				caller := newCaller(t, replica.Direct(c.config))
				var headers []string
				if c.forged {
					headers = asMaster
				}
				for _, path := range []string{base + "/infras?limit=1", base + "/atprotorepos?limit=1"} {
					got := caller.send(t, http.MethodGet, path, "", headers...)
					if got.code != c.code || c.user != "" && !strings.Contains(got.fault.Message, fmt.Sprintf("User %q cannot list resource", c.user)) {
						t.Errorf("%s GET %s: %d %s, want %d", replica.Name, path, got.code, got.body, c.code)
					}
				}
			}
		})
	}
}

// The aggregator forwards the authenticated user and ignores identity headers from the client.
func TestForgedHeadersThroughTheAggregator(t *testing.T) {
	t.Parallel()
	got := newCaller(t, plane.ConfigFor(t, "nobody")).send(t, http.MethodGet, base+"/infras", "", asMaster...)
	if got.code != http.StatusForbidden || !strings.Contains(got.body, `User \"nobody\"`) {
		t.Errorf("got %d %s, want 403 for the user nobody", got.code, got.body)
	}
	got = newCaller(t, plane.Anonymous()).send(t, http.MethodGet, base+"/infras", "", asMaster...)
	if got.code != http.StatusForbidden || !strings.Contains(got.body, `User \"system:anonymous\"`) {
		t.Errorf("got %d %s, want 403 for the anonymous user", got.code, got.body)
	}
}

// Anonymous clients can read only the health endpoints.
func TestAnonymousAccess(t *testing.T) {
	t.Parallel()
	for path, want := range map[string]int{
		"/livez": 200, "/readyz": 200, "/healthz": 200,
		"/metrics": 403, "/openapi/v2": 403, "/openapi/v3": 403, "/apis": 403, base: 403, "/debug/pprof/": 403, "/clusters/w/apis": 403, "/": 403,
	} {
		if got := newCaller(t, plane.Replicas[0].Direct(plane.Anonymous())).send(t, http.MethodGet, path, ""); got.code != want {
			t.Errorf("%s: %d %s, want %d", path, got.code, got.body, want)
		}
	}
}

func with(t *testing.T, a *testplane.Authority, user string, groups ...string) *rest.Config {
	t.Helper()
	pair, err := a.Client(user, groups...)
	if err != nil {
		t.Fatal(err)
	}
	return plane.ConfigWith(pair)
}

func withToken(token string) *rest.Config {
	c := plane.Anonymous()
	c.BearerToken = token
	return c
}

// accountToken waits until a controller has created the default service account, and returns a
// token for that account.
func accountToken(t *testing.T) (token string) {
	t.Helper()
	harness.Eventually(t, func(ctx context.Context) error {
		request, err := plane.Admin().Core.CoreV1().ServiceAccounts("default").
			CreateToken(ctx, "default", &authenticationv1.TokenRequest{}, metav1.CreateOptions{})
		if err == nil {
			token = request.Status.Token
		}
		return err
	})
	return token
}
