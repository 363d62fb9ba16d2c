package kubectlinfra

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// The dev server has no RBAC, so a proxy refuses every request except the GET of one Infra.
func testRoleThatNamesOneInfra(t *testing.T, p plugin) {
	created := p.create(t, "named", contracts("a")...)
	p.observe(t, "named", func(s *v1alpha1.InfraStatus) {
		s.ObservedGeneration, s.Contracts = created.Generation, []v1alpha1.ContractStatus{{Name: "a", Phase: v1alpha1.ContractPhaseDeployed}}
		s.States = []v1alpha1.GuestStatus{{
			Contract: "a", State: v1alpha1.GuestUnhealthy, Reason: v1alpha1.ReasonCheckFailed, Verdict: v1alpha1.VerdictWaiting, Since: created.CreationTimestamp,
		}}
	})
	target, err := url.Parse(p.Config.Host)
	require.NoError(t, err)
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.Transport, err = rest.TransportFor(p.Config)
	require.NoError(t, err)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/infras/named") {
			proxy.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusForbidden)
		_, _ = io.WriteString(w, `{"kind":"Status","apiVersion":"v1","status":"Failure","reason":"Forbidden","code":403,"message":"not in your role"}`)
	}))
	defer server.Close()

	listed := p.do(t.Context(), "list", "named", "--server", server.URL)
	require.Equal(t, result{out: listed.out}, listed)
	require.Regexp(t, `named +Unhealthy`, listed.out)
	status := p.do(t.Context(), "status", "named", "--server", server.URL)
	require.Equal(t, 1, status.code)
	require.Regexp(t, `(?s)^named: CheckFailed .*named: Unreadable \(note\).*1 problem needs attention`, status.out)
	for _, command := range []string{"list", "status"} {
		require.Contains(t, p.do(t.Context(), command, "other", "--server", server.URL).err, "not in your role")
	}
}
