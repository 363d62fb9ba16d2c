package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os/exec"
	"strconv"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/clientcmd"

	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/testutil/testcaddy"
	"socialweb.computer/infra-apiserver/internal/testutil/testhttps"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/test/bench/measure"
)

const (
	smallRequests, stalledDownloads, takeovers = 1000, 32, 11
	// These are the sizes of the responses in bytes.
	smallBytes, downloadBytes = 1 << 10, 256 << 20

	routedHost, routeToken = "web.example.net", "benchmark"
)

var named []measure.Row

// site is the web server behind the route. Local guests share the machine's network, so the server
// runs in the benchmark's process. The path /N returns N bytes.
type site struct{ written atomic.Int64 }

func (s *site) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Upgrade") != "" {
		echoOnce(w, r)
		return
	}
	if serveGallery(w, r) {
		return
	}
	_, _ = io.Copy(io.Discard, r.Body)      // a truncated upload fails in the client
	size, _ := strconv.Atoi(r.URL.Path[1:]) // the client checks the length
	w.Header().Set("Content-Length", strconv.Itoa(size))
	w.Header().Set("Peer", r.RemoteAddr)
	for chunk := make([]byte, min(size, 64<<10)); size > 0; size -= len(chunk) {
		if _, err := w.Write(chunk); err != nil {
			return
		}
		s.written.Add(1)
	}
}

// entrance is a local port that leads to the site.
type entrance int

func (e entrance) open(ctx context.Context, size int) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprintf("http://127.0.0.1:%d/%d", e, size), http.NoBody)
	if err != nil {
		return nil, err
	}
	request.Host = routedHost
	request.Header.Set("X-Infra-Token", routeToken)
	return http.DefaultClient.Do(request)
}

// get reads a whole response, and returns the address from which the guest connected to the site.
func (e entrance) get(ctx context.Context, size int) (peer string, err error) {
	response, err := e.open(ctx, size)
	if err != nil {
		return "", err
	}
	n, err := io.Copy(io.Discard, response.Body)
	if err == nil && (response.StatusCode != http.StatusOK || n != int64(size)) {
		err = fmt.Errorf("got %s with %d bytes, want 200 with %d bytes", response.Status, n, size)
	}
	return response.Header.Get("Peer"), errors.Join(err, response.Body.Close())
}

func (e entrance) side(size int) measure.Side {
	return measure.Timed(func(ctx context.Context, _ int) error {
		_, err := e.get(ctx, size)
		return err
	})
}

// BenchmarkNames compares a private route of the gateway with ssh -L to the same guest.
func BenchmarkNames(b *testing.B) {
	build(b)
	web := &site{}
	server := httptest.NewServer(web)
	b.Cleanup(server.Close)
	port := netip.MustParseAddrPort(server.Listener.Addr().String()).Port()
	gateway, forwarded, tcpPort := entrance(reservePort(b)), entrance(reservePort(b)), entrance(reservePort(b))
	e := startDev(b, "--guests=local", fmt.Sprint("--gateway-listen=127.0.0.1:", gateway))
	o := &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: "web"}}
	o.Spec.Contracts = []v1alpha1.Contract{{Name: "c0", State: v1alpha1.ContractRequested, Replace: v1alpha1.ReplaceOnChange}}
	o.Spec.Routes = []v1alpha1.Route{{
		Host: routedHost, Contract: "c0", Port: int32(port), Links: []v1alpha1.RouteLink{{Name: "bench", SHA256: v1alpha1.HashRouteToken(routeToken)}},
	}}
	o.Spec.TCPRoutes = []v1alpha1.TCPRoute{{Listen: int32(tcpPort), Contract: "c0", Port: int32(port)}}
	_, err := e.client.SocialwebV1alpha1().Infras().Create(b.Context(), o, metav1.CreateOptions{})
	require.NoError(b, errors.Join(err, e.held(b.Context(), "web", 1)))
	ssh := exec.CommandContext(b.Context(), program("kubectl-infra"), "ssh", "web", "--kubeconfig", e.kubeconfig(), "-N", "-L", fmt.Sprintf("%d:127.0.0.1:%d", forwarded, port))
	ssh.Cancel = func() error { return ssh.Process.Signal(syscall.SIGTERM) }
	require.NoError(b, ssh.Start())
	b.Cleanup(func() { _ = ssh.Wait() }) // the context stops it
	for _, path := range []entrance{gateway, forwarded, tcpPort} {
		testwait.Until(b, "the first response", func() error {
			_, err := path.get(b.Context(), smallBytes)
			return err
		})
	}
	row := func(what, baseline string, times []measure.Times, goal, where string) {
		r := measure.Row{
			What: what, Ours: times[0].String(), Theirs: baseline + ": " + times[1].String(),
			Ratio: ratio(times[0].Median(), times[1].Median()), Goal: goal, Where: where,
		}
		r.Log(b)
		named = append(named, r)
	}
	row("Small request", "`ssh -L`", measure.Turns(b, 50, smallRequests, gateway.side(smallBytes), forwarded.side(smallBytes)),
		"≤ 1.5", "parsing and writing HTTP twice more, and checking the token")
	// This comes before the downloads, whose freed memory the WebSockets would reuse.
	alone, before := measure.Turns(b, 50, smallRequests, gateway.side(smallBytes)), e.rss(b)
	stop := gateway.openSockets(b)
	perSocket := (e.rss(b) - before) / idleSockets
	beside := measure.Turns(b, 50, smallRequests, gateway.side(smallBytes))
	stop()
	row("Small request beside 2,000 idle WebSockets", "without them", append(beside, alone...), "≤ 1.2", "checking each stream's link once a second")
	memory := measure.Row{What: "Memory of an idle WebSocket", Ours: fmt.Sprintf("%d KiB", perSocket>>10), Theirs: "—", Goal: "—", Where: "copy buffers and goroutines"}
	memory.Log(b)
	named = append(named, memory)
	row("Page with 1,000 resources", "Caddy and `ssh -L`", measure.Turns(b, 2, 11, gateway.page(b), forwarded.page(b)),
		"≤ 1.3", "parsing and writing HTTP twice more")
	row("Download time", "`ssh -L`", measure.Turns(b, 1, 7, gateway.side(downloadBytes), forwarded.side(downloadBytes)),
		"≤ 1.25", "encryption and copying")
	row("Download through a TCP port", "`ssh -L`", measure.Turns(b, 1, 7, tcpPort.side(downloadBytes), forwarded.side(downloadBytes)),
		"≤ 1.1", "encryption and copying")
	secure := e.startSecureGateway(b)
	overHTTP2, overHTTP1 := distantBrowser(b, secure, 2), distantBrowser(b, secure, 1)
	row("220 photos over HTTP/2", "HTTP/1.1", measure.Turns(b, 1, 5, photoAlbum(overHTTP2, 2), photoAlbum(overHTTP1, 1)), "≤ 1.1", "encryption and copying")
	row("Single upload over HTTP/2", "HTTP/1.1", measure.Turns(b, 1, 3, singleUpload(overHTTP2), singleUpload(overHTTP1)), "—", "one upload window for each round trip")
	row("Page with 200 images in Chromium", "Caddy alone", measure.Turns(b, 2, galleryLoads,
		gallery(b, secure.Port, v1alpha1.RouteLoginPath+"?token="+routeToken), caddyGallery(b, server.Listener.Addr().String())),
		"≤ 1.1", "the browser, and SSH to the guest")
	named = append(named, web.slowVisitors(b, secure, 1), web.slowVisitors(b, secure, 2))
	direct, behindCaddy := secureEntrances(b, secure)
	row("Small request over HTTPS", "Caddy and the gateway", measure.Turns(b, 50, smallRequests, direct(smallBytes), behindCaddy(smallBytes)), "≤ 1", "TLS and SSH")
	row("Download over HTTPS", "Caddy and the gateway", measure.Turns(b, 1, 7, direct(downloadBytes), behindCaddy(downloadBytes)), "≤ 1", "encryption and copying")
	alone = measure.Turns(b, 50, smallRequests, gateway.side(smallBytes))
	stop = web.stall(b, gateway)
	beside = measure.Turns(b, 50, smallRequests, gateway.side(smallBytes))
	stop()
	row(fmt.Sprintf("Small request beside %d stalled downloads", stalledDownloads), "without them", append(beside, alone...),
		"≤ 2", "all streams share one SSH connection, but each has its own window")
	row("Takeover to first response", "one SSH login", measure.Turns(b, 1, takeovers, e.takeOver(gateway.get), e.logIn),
		"≤ 2", "a certificate from the API, the SSH handshake, and one request")
}

// startSecureGateway starts a gateway with its own certificates in the benchmark's process.
func (e *env) startSecureGateway(b *testing.B) *testhttps.Gateway {
	b.Helper()
	server, err := clientcmd.BuildConfigFromFlags("", e.kubeconfig())
	require.NoError(b, err)
	g := testhttps.Start(b, server)
	g.Await(b, routedHost)
	return g
}

// secureEntrances leads to a gateway directly, and through Caddy. Both use HTTP/1.1, with which Caddy is faster for a single stream.
func secureEntrances(b *testing.B, g *testhttps.Gateway) (direct, behindCaddy func(size int) measure.Side) {
	b.Helper()
	through := func(front *testcaddy.Caddy) func(int) measure.Side {
		transport := front.Transport(b, false)
		return func(size int) measure.Side {
			return measure.Timed(func(ctx context.Context, _ int) error { return fetch(ctx, transport, size, 1) })
		}
	}
	return through(&testcaddy.Caddy{Port: g.Port, CAFile: g.CAFile}), through(testcaddy.Start(b, g.Address))
}

// stall starts downloads that nobody reads, and waits until they have filled all buffers.
func (s *site) stall(b *testing.B, gateway entrance) (stop func()) {
	b.Helper()
	ctx, stop := context.WithCancel(b.Context())
	for range stalledDownloads {
		response, err := gateway.open(ctx, downloadBytes) //nolint:bodyclose // stop closes the connection
		require.NoError(b, err)
		require.Equal(b, http.StatusOK, response.StatusCode)
	}
	s.awaitStall()
	return stop
}

func (s *site) awaitStall() {
	for last := int64(-1); last != s.written.Load(); time.Sleep(300 * time.Millisecond) {
		last = s.written.Load()
	}
}

// takeOver replaces the guest. The time runs from the watch event that names the new guest until
// that guest answers. The old guest's answers are recognized by their connection to the site.
func (e *env) takeOver(get func(context.Context, int) (string, error)) measure.Side {
	return func(ctx context.Context, i int) (time.Duration, error) {
		oldPeer, err := get(ctx, smallBytes)
		if err != nil {
			return 0, err
		}
		infras := e.client.SocialwebV1alpha1().Infras()
		patch := fmt.Appendf(nil, `{"spec":{"private":false,"contracts":[{"name":"c0","userData":"#!/bin/sh\n: %d"}]}}`, i)
		o, err := infras.Patch(ctx, "web", types.StrategicMergePatchType, patch, metav1.PatchOptions{})
		if err != nil {
			return 0, err
		}
		ctx, cancel := context.WithTimeout(ctx, testwait.Timeout)
		defer cancel()
		w, err := infras.Watch(ctx, metav1.ListOptions{FieldSelector: "metadata.name=web", ResourceVersion: o.ResourceVersion})
		if err != nil {
			return 0, err
		}
		defer w.Stop()
		for event := range w.ResultChan() {
			if now, ok := event.Object.(*v1alpha1.Infra); ok && now.Status.Requests[0].UID != o.Status.Requests[0].UID {
				break
			}
		}
		for begin := time.Now(); ; {
			peer, err := get(ctx, smallBytes)
			if ctx.Err() != nil || err == nil && peer != oldPeer {
				return time.Since(begin), err
			}
		}
	}
}

// logIn obtains a certificate for the current guest, and completes the SSH handshake.
func (e *env) logIn(ctx context.Context, _ int) (time.Duration, error) {
	o, err := e.client.SocialwebV1alpha1().Infras().Get(ctx, "web", metav1.GetOptions{})
	if err != nil {
		return 0, err
	}
	c, err := e.reachable(ctx, o.Status.Requests[0].ComputeContract)
	if err != nil {
		return 0, err
	}
	begin := time.Now()
	login, err := e.loginTo(ctx, c)
	if err != nil {
		return 0, err
	}
	guest, err := client.Dial(ctx, login)
	if err != nil {
		return 0, err
	}
	return time.Since(begin), guest.Close()
}

func namesSection() *measure.Section {
	return &measure.Section{
		Title: measure.Names, Rows: named,
		Intro: fmt.Sprintf("Measured on %s:\nthe gateway of `infra-apiserver dev --guests=local` on loopback. Only the pages, the slow visitors and the rows for HTTPS use TLS.", machine),
	}
}
