package setup

import (
	"crypto/tls"
	"encoding/json"
	"encoding/pem"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/apiserver/pkg/endpoints/handlers/responsewriters"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/kcp/endpoint"
)

// serveResponse starts a TLS server with a fixed response, and returns its URL and CA certificate.
func serveResponse(t *testing.T, code int, body string, change func(*httptest.Server)) (url string, authority []byte) {
	t.Helper()
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/services/infra/clusters/"+probeWorkspace+groupPath || r.Header.Get("Authorization") != "" {
			t.Errorf("got a request for %s, want an anonymous request for the probe workspace", r.URL.Path)
		}
		w.Header().Set("Location", "https://elsewhere.invalid/")
		w.WriteHeader(code)
		_, _ = io.WriteString(w, body)
	}))
	s.Config.ErrorLog = log.New(io.Discard, "", 0) // Failed TLS handshakes are expected.
	if change != nil {
		change(s)
	}
	s.StartTLS()
	t.Cleanup(s.Close)
	return s.URL + "/services/infra", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw})
}

// rbacDenial returns the response that an API server sends if it has no shard endpoint at the given
// path.
func rbacDenial(t *testing.T, path string) string {
	t.Helper()
	r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, http.NoBody)
	r = r.WithContext(request.WithRequestInfo(r.Context(), &request.RequestInfo{Path: path, Verb: "get"}))
	w := httptest.NewRecorder()
	scheme := runtime.NewScheme()
	metav1.AddToGroupVersion(scheme, schema.GroupVersion{Version: "v1"})
	responsewriters.Forbidden(authorizer.AttributesRecord{User: &user.DefaultInfo{Name: user.Anonymous}, Verb: "get", Path: path}, w, r, "", serializer.NewCodecFactory(scheme))
	return w.Body.String()
}

// The cause helper returns a Status that the shard endpoint would send to reject a request.
func cause(code int, c metav1.CauseType) string {
	b, err := json.Marshal(&metav1.Status{
		TypeMeta: metav1.TypeMeta{Kind: "Status", APIVersion: "v1"}, Status: metav1.StatusFailure, Code: int32(code), Details: endpoint.Details(c),
	})
	if err != nil {
		panic(err)
	}
	return string(b)
}

func TestAnonymousProbe(t *testing.T) {
	mutual := func(s *httptest.Server) { s.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert} }
	const notKnown = "cannot determine whether this server's shard endpoint is at https://127.0.0.1:"
	for name, c := range map[string]struct {
		code           int
		body           string
		change         func(*httptest.Server)
		fault, unknown string
	}{
		"shard endpoint, 401":         {code: 401, body: cause(401, endpoint.CauseShardsOnly)},
		"shard endpoint, 403":         {code: 403, body: cause(403, endpoint.CauseShardsOnly)},
		"an API server":               {code: 403, body: rbacDenial(t, "/services/infra/clusters/"+probeWorkspace+groupPath), fault: "has no shard endpoint there"},
		"denial for another path":     {code: 403, body: rbacDenial(t, "/apis"), unknown: notKnown},
		"unauthenticated":             {code: 401, body: cause(401, "Other"), unknown: notKnown},
		"403 from another server":     {code: 403, body: "<html>No</html>", unknown: notKnown},
		"client certificate required": {code: 200, change: mutual, unknown: "clients without a certificate get no response"},
		"accepts anonymous requests":  {code: 200, fault: "accepts unauthenticated requests"},
		"not found":                   {code: 404, fault: "responds to an unauthenticated request with 404"},
		"redirect":                    {code: 302, fault: "responds to an unauthenticated request with 302"},
		"unavailable":                 {code: 503, fault: "responds to an unauthenticated request with 503"},
	} {
		url, authority := serveResponse(t, c.code, c.body, c.change)
		o := Options{URLs: []string{url}, CABundle: authority, Config: &rest.Config{}}
		expect(t, name, &o, c.fault, c.unknown)
		if c.unknown != "" { // With a shard certificate, the next check gives a definite result instead.
			o.ShardCertificate = &tls.Certificate{}
			expect(t, name+", with a shard's certificate", &o, "", "")
		}
	}

	ours := cause(401, endpoint.CauseShardsOnly)
	url, authority := serveResponse(t, 401, ours, nil)
	_, other := serveResponse(t, 401, ours, nil)
	expect(t, "authority of the kubeconfig", &Options{URLs: []string{url}, Config: &rest.Config{TLSClientConfig: rest.TLSClientConfig{CAData: authority}}}, "", "")
	expect(t, "untrusted CA", &Options{URLs: []string{url}, Config: &rest.Config{}}, "", "unknown authority")
	// All httptest servers use the same certificate, which is valid for 127.0.0.1 and example.com.
	expect(t, "another name", &Options{URLs: []string{strings.Replace(url, "127.0.0.1", "localhost", 1)}, CABundle: other, Config: &rest.Config{}}, "", "for other names")
	expect(t, "unreachable", &Options{URLs: []string{"https://127.0.0.1:1/services/infra"}, CABundle: other, Config: &rest.Config{}}, "", "is unreachable")

	r := &Report{}
	if err := (&Options{CABundle: []byte("nonsense"), Config: &rest.Config{}}).checkAnonymous(t.Context(), r); err == nil {
		t.Error("an invalid CA bundle was accepted")
	}
}

// The expect helper runs the anonymous probe and checks its findings. The argument "fault" is a
// substring of the expected fault. The argument "unknown" is a substring of the expected
// inconclusive finding. An empty string means that no such finding is expected.
func expect(t *testing.T, name string, o *Options, fault, unknown string) {
	t.Helper()
	r := &Report{}
	if err := o.checkAnonymous(t.Context(), r); err != nil {
		t.Errorf("%s: %v", name, err)
	}
	for part, found := range map[string][]Finding{"fault " + fault: r.Faults, "unknown " + unknown: r.Unknown} {
		_, want, _ := strings.Cut(part, " ")
		switch {
		case want == "" && len(found) > 0:
			t.Errorf("%s: findings = %v, want none", name, found)
		case want != "" && (len(found) != 1 || !strings.Contains(found[0].Fault, want) || found[0].Remedy == ""):
			t.Errorf("%s: want %s, got %v", name, part, found)
		}
	}
}
