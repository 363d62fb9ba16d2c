package gateway

import (
	"encoding/base64"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func (w *world) text(r reply) string {
	w.Helper()
	body, err := io.ReadAll(r.body)
	require.NoError(w, err)
	return string(body)
}

func TestUploadContinuesAfterTheResponseStarts(t *testing.T) {
	w := start(t)
	conn := w.send("POST "+host+"/upload?early", header, "Transfer-Encoding: chunked", "Trailer: Sum")
	response := w.read(conn)
	const size = 20_000_000
	_, err := fmt.Fprintf(conn, "%x\r\n%s\r\n0\r\nSum: abc\r\n\r\n", size, make([]byte, size))
	require.NoError(t, err)
	require.Equal(t, "20000000 abc", w.text(response))
}

// The rest of the body could otherwise be read as the next request.
func TestUnfinishedUploadEndsItsConnection(t *testing.T) {
	w := start(t)
	conn := w.send("POST "+host+"/raw", header, "Transfer-Encoding: chunked", "Want-Line: HTTP/1.1 413 Too Large", "Want-Line: Content-Length: 0")
	require.Equal(t, 413, w.read(conn).status)
	w.closed(conn)
}

func TestEscapedSlashStaysEscaped(t *testing.T) {
	w := start(t)
	for sent, want := range map[string]string{"a|b/%2F": "/a%7Cb/%2F", "/é[(^)]%2f?|": "//%C3%A9[(%5E)]%2f?|", "%41/../;x?": "/%41/../;x?"} {
		w.get(200, root+sent, header)
		require.Equal(t, want, w.seen.Load().RequestURI)
	}
}

func TestSharedCachesMayStoreOnlyPublicRoutes(t *testing.T) {
	w := start(t)
	for sent, want := range map[string]string{
		"": "private", "no-store": "private, no-store", `private="A, B"`: "private", "PUBLIC,s-maxage=9, max-age=5, immutable": "private, max-age=5, immutable",
	} {
		got := w.get(200, root, header, "Want-Cache-Control: "+sent, "Want-CDN-Cache-Control: max-age=999", "Want-Surrogate-Control: max-age=999").header
		require.Equal(t, []string{want}, got["Cache-Control"])
		require.NotContains(t, fmt.Sprint(got), "=999")
	}
	w.editRoute(func(r *v1alpha1.Route) { r.Access = v1alpha1.RoutePublic })
	w.await(200, root)
	require.Equal(t, "public", w.get(200, root, "Want-Cache-Control: public").header.Get("Cache-Control"))
}

func TestFirstRouteKeepsItsHost(t *testing.T) {
	w := start(t)
	since := func(d time.Duration) map[string]metav1.MicroTime {
		return map[string]metav1.MicroTime{host: {Time: w.clock.Now().Add(d)}}
	}
	stream := w.socket(header)
	_, err := w.api.SocialwebV1alpha1().Infras().Create(t.Context(), &v1alpha1.Infra{
		ObjectMeta: metav1.ObjectMeta{Name: "copy"}, Status: v1alpha1.InfraStatus{RoutedSince: since(0)},
		Spec: v1alpha1.InfraSpec{Routes: []v1alpha1.Route{{Host: host, Access: v1alpha1.RoutePublic}, {Host: "copy.example.net"}}},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	w.await(401, "GET copy.example.net/")
	w.get(401, root)
	w.get(200, root, header)
	w.echo(stream)
	w.editInfra(func(i *v1alpha1.Infra) { i.Status.RoutedSince = since(time.Microsecond) })
	w.await(503, root, header)
	w.editInfra(func(i *v1alpha1.Infra) { i.Status.RoutedSince = since(-time.Microsecond) })
	w.await(200, root, header)
}

func TestAsLocalhostReplacesOnlyTheOwnOrigin(t *testing.T) {
	w := start(t, "127.0.0.1")
	w.editRoute(func(r *v1alpha1.Route) { r.Host, r.AsLocalhost = "lab.example.net", true })
	const request, own, https = "GET lab.example.net/", "https://lab.example.net", "X-Forwarded-Proto: https"
	w.await(200, request, header)
	local := fmt.Sprint("http://localhost:", w.port)
	got := w.get(200, request, header, https, "Origin: "+own, "Referer: "+own+"/a", "Destination: "+own+"/b", "Want-Location: "+local+"/c")
	seen := w.seen.Load()
	require.Equal(t, []string{local, local, local + "/a"}, []string{"http://" + seen.Host, seen.Header.Get("Origin"), seen.Referer()})
	require.NotContains(t, fmt.Sprint(seen.Header), "example.net")
	require.Equal(t, own+"/c", got.header.Get("Location"))
	for _, foreign := range []string{own + ".example.org", own + ":8443", "http://lab.example.net", "null"} {
		w.get(200, request, header, https, "Origin: "+foreign, "Referer: "+foreign)
		require.Equal(t, []string{foreign, foreign}, []string{w.seen.Load().Header.Get("Origin"), w.seen.Load().Referer()})
	}
}

func TestTokenAsPassword(t *testing.T) {
	w := start(t)
	basic := func(password string) string {
		return "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte("me:"+password))
	}
	require.Contains(t, w.get(401, root, basic("wrong")).header.Get("WWW-Authenticate"), "Basic")
	require.Empty(t, w.get(401, root, "Sec-Fetch-Site: none").header.Get("WWW-Authenticate"))
	w.get(200, root, basic(token))
	require.NotContains(t, w.seen.Load().Header, "Authorization")
	w.get(200, root, basic("of the service"), header)
	require.Contains(t, w.seen.Load().Header, "Authorization")

	w.editRoute(func(r *v1alpha1.Route) { r.Access = v1alpha1.RoutePublic })
	w.await(200, root)
	w.get(200, root, basic(token))
	require.NotContains(t, w.seen.Load().Header, "Authorization")
}

func TestErrorPagesNameTheCause(t *testing.T) {
	w := start(t)
	const post = "POST " + host + "/"
	require.Contains(t, w.text(w.get(502, root+"huge", header)), "exceed 64 KiB")
	require.Contains(t, w.text(w.get(502, root+"raw", header, "Want-Line: SSH-2.0")), "HTTP/1.1")
	require.Contains(t, w.text(w.get(502, post+"abort", header, "Content-Type: application/grpc+proto")), "gRPC")
	require.Contains(t, w.text(w.get(403, post, "Sec-Fetch-Site: cross-site")), "form_post")
	w.get(200, root, header) // the next request reuses the connection
	require.Contains(t, w.text(w.get(502, post+"abort", header)), "check that it listens")
}

func TestServiceWorkerIsReplacedOnlyWithoutAccess(t *testing.T) {
	w := start(t)
	require.Equal(t, passiveWorker, w.text(w.get(200, root+"worker.js", "Service-Worker: script")))
	require.Nil(t, w.seen.Load(), "a request without a token reached the guest")
	require.Empty(t, w.text(w.get(200, root+"worker.js", "Service-Worker: script", header)))
}
