package gateway

import (
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/client-go/util/cert"

	"socialweb.computer/infra-apiserver/internal/gateway/proxy"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// oneCertificate serves every name with a self-signed certificate, and records the hosts.
type oneCertificate struct {
	certificate tls.Certificate
	hosts       atomic.Value
}

func (c *oneCertificate) SetHosts(hosts []string) { c.hosts.Store(hosts) }

func (c *oneCertificate) TLSConfig() *tls.Config {
	return &tls.Config{Certificates: []tls.Certificate{c.certificate}, NextProtos: []string{"h2", "http/1.1"}}
}

func (*oneCertificate) ServeChallenge(_ http.ResponseWriter, r *http.Request) bool {
	return r.URL.Path == "/.well-known/acme-challenge/token"
}

// startPublic is like startWith for a gateway that serves HTTPS. It also returns the configuration for a visitor.
func startPublic(t *testing.T, configure func(*Gateway)) (*world, *tls.Config) {
	chain, key, err := cert.GenerateSelfSignedCertKey(host, nil, nil)
	require.NoError(t, err)
	certificates := &oneCertificate{}
	certificates.certificate, err = tls.X509KeyPair(chain, key)
	require.NoError(t, err)
	roots, err := cert.NewPoolFromBytes(chain)
	require.NoError(t, err)
	public := &Public{Certificates: certificates}
	for _, listener := range []*net.Listener{&public.Secure, &public.Plain} {
		*listener, err = net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
	}
	return startWith(t, func(g *Gateway) {
		g.public = public
		configure(g)
	}, Loopback()...), &tls.Config{RootCAs: roots, ServerName: host}
}

func TestPublicListeners(t *testing.T) {
	w, visitor := startPublic(t, func(*Gateway) {})
	public := w.gateway.public
	certificates := public.Certificates.(*oneCertificate)

	w.address = public.Plain.Addr().String()
	require.Equal(t, "https://"+host+"/a%2Fb?c=d", w.get(http.StatusPermanentRedirect, "POST "+host+":80/a%2Fb?c=d").header.Get("Location"))
	w.get(http.StatusOK, "GET "+host+"/.well-known/acme-challenge/token")
	w.get(http.StatusNotFound, "GET other.example.net/")
	require.Nil(t, w.seen.Load())

	w.address, w.https = public.Secure.Addr().String(), visitor
	w.get(http.StatusOK, "GET "+host+"/.well-known/acme-challenge/token")
	w.get(http.StatusNotFound, "GET "+host+"/.well-known/acme-challenge/other")
	w.get(http.StatusOK, "GET "+host+"/", header, "X-Forwarded-For: 6.6.6.6", "X-Forwarded-Proto: http", "X-Forwarded-Host: forged")
	seen := w.seen.Load().Header
	require.Equal(t, []string{"127.0.0.1", "https", host}, []string{seen.Get("X-Forwarded-For"), seen.Get("X-Forwarded-Proto"), seen.Get("X-Forwarded-Host")})
	w.get(http.StatusNotFound, "GET "+host+"/.infra/ask?domain="+host)
	w.get(http.StatusForbidden, "POST "+host+"/", header, "Origin: http://"+host)
	w.get(http.StatusOK, "POST "+host+"/", header, "Origin: https://"+host)
	w.socket(header)

	require.Equal(t, []string{host}, certificates.hosts.Load())
	w.editInfra(func(i *v1alpha1.Infra) { i.Spec.Routes = nil })
	w.eventually(func(c *assert.CollectT) { assert.Empty(c, certificates.hosts.Load()) })
}

func TestStreamsOfOneConnectionEndSeparately(t *testing.T) {
	w, visitor := startPublic(t, func(g *Gateway) { g.limits.BufferMiB, g.limits.StallTimeout = 2*proxy.WindowMiB, time.Hour })
	// The small window blocks a download before it can block the socket.
	transport := &http.Transport{TLSClientConfig: visitor, ForceAttemptHTTP2: true, HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: 16 << 10}}
	conn, err := transport.NewClientConn(t.Context(), "https", w.gateway.public.Secure.Addr().String())
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	send := func(path string) reply {
		request := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "https://"+host+path, http.NoBody)
		request.Header.Set(proxy.TokenHeader, token)
		response, err := conn.RoundTrip(request) //nolint:bodyclose // the test closes the connection
		require.NoError(t, err)
		return reply{response.StatusCode, response.Header, response.Body}
	}
	require.Equal(t, http.StatusBadGateway, send("/abort").status)
	send("/download")
	send("/download")
	w.awaitStreams(1)
	require.Equal(t, http.StatusOK, send("/").status)
	w.awaitStreams(1)

	var revoking sync.WaitGroup
	defer revoking.Wait()
	revoking.Go(func() {
		w.eventually(func(c *assert.CollectT) { assert.Equal(c, "/silent", w.seen.Load().URL.Path) })
		w.editRoute(func(r *v1alpha1.Route) { r.Links = nil })
	})
	page, err := io.ReadAll(send("/silent").body)
	require.NoError(t, err)
	require.Contains(t, string(page), "401 Unauthorized")
}
