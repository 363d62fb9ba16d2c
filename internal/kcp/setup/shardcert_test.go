package setup

import (
	"crypto/tls"
	"encoding/pem"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/kcp/endpoint"
)

func TestShardCertificate(t *testing.T) {
	type response struct {
		code int
		body string
	}
	var now atomic.Pointer[response]
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.RequestURI != "/services/infra/clusters/%2A/apis/socialweb.computer/v1alpha1" || len(r.TLS.PeerCertificates) != 1 {
			t.Errorf("got a request for %s with %d certificates, want wildcard discovery with 1", r.RequestURI, len(r.TLS.PeerCertificates))
		}
		w.WriteHeader(now.Load().code)
		_, _ = io.WriteString(w, now.Load().body)
	}))
	s.TLS = &tls.Config{ClientAuth: tls.RequestClientCert}
	s.StartTLS()
	t.Cleanup(s.Close)
	o := Options{
		URLs: []string{s.URL + "/services/infra"}, Config: &rest.Config{}, ShardCertificate: &s.TLS.Certificates[0],
		CABundle: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}),
	}
	for name, c := range map[string]struct {
		response
		want string
	}{
		"our kinds":         {response{200, `{"kind":"APIResourceList","groupVersion":"socialweb.computer/v1alpha1","resources":[{"name":"infras"}]}`}, ""},
		"others' kinds":     {response{200, `{"kind":"APIResourceList","groupVersion":"apps/v1","resources":[{"name":"deployments"}]}`}, "something other than this API"},
		"a page":            {response{200, "<html></html>"}, "something other than this API"},
		"another authority": {response{403, cause(403, endpoint.CauseShardsOnly)}, "--kcp-shard-client-ca-file that contains the CA"},
		"another name":      {response{403, cause(403, endpoint.CauseName)}, "--kcp-shard-allowed-names"},
		"another prefix":    {response{403, cause(403, endpoint.CauseWrongPath)}, `--kcp-path-prefix="/services/infra"`},
		"unauthorized":      {response{401, ""}, "refuses the shard"},
		"forbidden":         {response{403, ""}, "--kcp-shard-allowed-names"},
		"not found":         {response{404, ""}, "responds to a shard's discovery request with 404"},
		"unavailable":       {response{503, ""}, "with 503"},
	} {
		now.Store(&c.response)
		r := &Report{}
		if err := o.checkShardCertificate(t.Context(), r); err != nil || len(r.Unknown) > 0 {
			t.Errorf("%s: got error %v and inconclusive checks %v, want neither", name, err, r.Unknown)
		}
		if (c.want == "") != (len(r.Faults) == 0) || c.want != "" && !strings.Contains(r.Faults[0].Fault+r.Faults[0].Remedy, c.want) {
			t.Errorf("%s: faults = %v, want %q", name, r.Faults, c.want)
		}
	}
	r := &Report{}
	o.URLs[0] = "https://127.0.0.1:1/services/infra"
	if err := o.checkShardCertificate(t.Context(), r); err != nil || len(r.Unknown) != 1 || len(r.Faults) > 0 {
		t.Errorf("unreachable URL: got %v, %+v; want one inconclusive check", err, r)
	}
	o.ShardCertificate, r = nil, &Report{}
	if err := o.checkShardCertificate(t.Context(), r); err != nil || len(r.Faults) > 0 ||
		len(r.Unknown) != 1 || !strings.Contains(r.Unknown[0].Fault, "did not check") || !strings.Contains(r.Unknown[0].Remedy, "--shard-client-cert-file=FILE") {
		t.Errorf("without a certificate: got %v, %+v; want one inconclusive check that names the flag", err, r)
	}
}
