package gateway

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/netutil"

	"socialweb.computer/infra-apiserver/internal/testutil/testport"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// restartable is a service behind a proxy that, like Docker's, can accept connections while the service is down.
type restartable struct {
	*httptest.Server
	// down makes the proxy close each connection after it has read a request.
	down atomic.Bool
	// refuses makes the proxy close each new connection at once.
	refuses atomic.Bool
	// picky makes the service drop each request outside /open/.
	picky atomic.Bool
	// terse makes the service drop an invalid request.
	terse atomic.Bool
	// arrived counts the requests by method and path, also while the service is down.
	arrived sync.Map
}

func (s *restartable) count(request string) *atomic.Int32 {
	n, _ := s.arrived.LoadOrStore(request, new(atomic.Int32))
	return n.(*atomic.Int32)
}

func (s *restartable) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.count(r.Method + " " + r.URL.Path).Add(1)
	if s.down.Load() || strings.HasPrefix(r.URL.Path, "/crash") || s.picky.Load() && !strings.HasPrefix(r.URL.Path, "/open/") {
		panic(http.ErrAbortHandler)
	}
	body, _ := io.ReadAll(r.Body)
	if strings.HasPrefix(r.URL.Path, "/hang") {
		<-r.Context().Done()
	}
	w.Header().Set("Peer", r.RemoteAddr)
	_, _ = w.Write(body)
}

// proxied is a listener whose connections pass no answer while the service is down, not even those of net/http itself.
type proxied struct {
	net.Listener
	service *restartable
}

func (l proxied) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return proxiedConn{conn, l.service}, err
}

type proxiedConn struct {
	net.Conn
	service *restartable
}

func (c proxiedConn) Write(p []byte) (int, error) {
	if c.service.down.Load() || c.service.terse.Load() && bytes.HasPrefix(p, []byte("HTTP/1.1 400")) {
		return 0, net.ErrClosed
	}
	return c.Conn.Write(p)
}

// listen serves at the same address again.
func (s *restartable) listen(t *testing.T, address string) {
	listener, err := testport.Relisten(address)
	require.NoError(t, err)
	s.Server = &httptest.Server{Listener: proxied{listener, s}, Config: &http.Server{Handler: s}}
	s.Config.ConnState = func(conn net.Conn, state http.ConnState) {
		if state == http.StateNew && s.refuses.Load() {
			_ = conn.Close()
		}
	}
	s.Start()
	t.Cleanup(s.Close)
}

// startRestartable returns a world whose route leads to a service that has answered.
func startRestartable(t *testing.T, configure func(*Gateway)) (*world, *restartable) {
	return withRestartable(startWith(t, configure))
}

func withRestartable(w *world) (*world, *restartable) {
	t, s := w.T, &restartable{}
	address, err := testport.Free()
	require.NoError(t, err)
	s.listen(t, address)
	port := int32(netip.MustParseAddrPort(address).Port())
	w.editRoute(func(r *v1alpha1.Route) { r.Port = port })
	w.eventually(func(c *assert.CollectT) {
		_, route, _ := w.gateway.routes.find(host)
		assert.Equal(c, port, route.Port)
	})
	w.get(http.StatusOK, "GET "+host+"/", header)
	return w, s
}

func patient(g *Gateway) { g.holdTimeout, g.drainTimeout = testwait.Timeout, testwait.Timeout }

func (w *world) post(path string, headers ...string) net.Conn {
	conn := w.send("POST "+host+path, append(headers, header, "Content-Length: 4")...)
	_, err := io.WriteString(conn, "body")
	require.NoError(w, err)
	return conn
}

func (w *world) awaitHeld(want int) {
	w.Helper()
	w.eventually(func(c *assert.CollectT) {
		w.gateway.mu.Lock()
		defer w.gateway.mu.Unlock()
		assert.Equal(c, want, w.gateway.lobby.streams)
	})
}

func (w *world) echoed(conn net.Conn) {
	w.Helper()
	r := w.read(conn)
	body, err := io.ReadAll(r.body)
	require.NoError(w, err)
	require.Equal(w, "200 body", fmt.Sprint(r.status, " ", string(body)))
}

func TestRequestsWaitForARestartingService(t *testing.T) {
	w, s := startRestartable(t, patient)
	s.down.Store(true)
	inFlight := w.post("/in-flight")
	require.Equal(t, http.StatusBadGateway, w.read(inFlight).status)
	page, write := w.send("GET "+host+"/page", header), w.post("/write")
	w.awaitHeld(2)
	w.get(http.StatusUnauthorized, "GET "+host+"/")

	s.down.Store(false)
	require.Equal(t, http.StatusOK, w.read(page).status)
	w.echoed(write)
	require.EqualValues(t, 1, s.count("POST /in-flight").Load())
	require.EqualValues(t, 1, s.count("POST /write").Load())
}

func TestARequestThatFindsTheOutageIsRepeatedOnlyIfThatIsSafe(t *testing.T) {
	w, s := startRestartable(t, patient)
	s.down.Store(true)
	page := w.send("GET "+host+"/page", header)
	w.awaitHeld(1)
	s.down.Store(false)
	require.Equal(t, http.StatusOK, w.read(page).status)

	// This request gets no connection, so the service has not seen it.
	s.down.Store(true)
	w.get(http.StatusBadGateway, "DELETE "+host+"/", header)
	s.down.Store(false)
	w.get(http.StatusOK, "HEAD "+host+"/", header, "Connection: close")
	s.Close()
	require.NoError(t, testport.Await(s.Listener.Addr().String()))
	w.closeIdleConnections()
	write := w.post("/write")
	w.awaitHeld(1)
	s.listen(t, s.Listener.Addr().String())
	w.echoed(write)

	// Each of these requests finds an idle connection, on which net/http would repeat some of them.
	for _, method := range []string{"POST", "PUT", "DELETE", "OPTIONS"} {
		w.get(http.StatusOK, method+" "+host+"/", header)
		w.get(http.StatusBadGateway, method+" "+host+"/crash", header, "Idempotency-Key: 1")
		require.EqualValues(t, 1, s.count(method+" /crash").Load(), method)
	}
	w.get(http.StatusBadGateway, "GET "+host+"/crash", header)
}

func TestRequestsWaitForAMove(t *testing.T) {
	w, s := startRestartable(t, patient)
	w.contract("next")
	w.editGuest("next", func(c *v1alpha1.ComputeContract) { c.Spec.DataRole = v1alpha1.DataStandby })
	w.editInfra(func(i *v1alpha1.Infra) { i.Status.Replacements = entry("next") })
	w.eventually(func(c *assert.CollectT) {
		d, _, _ := w.gateway.routes.find(host)
		assert.NotEmpty(c, d.Status.Replacements)
	})
	inFlight := w.send("POST "+host+"/in-flight", header, "Content-Length: 4")
	w.awaitStreams(1)
	socket := w.send("GET "+host+"/", append([]string{header, "Content-Length: 1"}, upgrade...)...)
	w.awaitStreams(2)
	w.editGuest("web", func(c *v1alpha1.ComputeContract) { c.Spec.DataRole = v1alpha1.DataFenced })
	w.closed(socket)
	_, err := io.WriteString(inFlight, "body")
	require.NoError(t, err)
	w.echoed(inFlight)
	w.eventually(func(c *assert.CollectT) { assert.Nil(c, w.gateway.routes.guestFor(host)) })
	write := w.post("/write")
	w.awaitHeld(1)

	// The new guest accepts connections before its service is up.
	s.down.Store(true)
	w.editGuest("next", func(c *v1alpha1.ComputeContract) { c.Spec.DataRole = v1alpha1.DataActive })
	w.eventually(func(c *assert.CollectT) { assert.Greater(c, s.count("HEAD /.infra/probe").Load(), int32(1)) })
	require.Zero(t, s.count("POST /write").Load())
	s.down.Store(false)
	w.echoed(write)
	require.EqualValues(t, 1, w.count("next").Load())
}

func TestHeldRequestsEndWithTheirGuestOrTheirLink(t *testing.T) {
	w, s := startRestartable(t, patient)
	s.down.Store(true)
	page := w.send("GET "+host+"/", header)
	w.awaitHeld(1)
	resume := w.editGuest("web", func(c *v1alpha1.ComputeContract) { c.Spec.PowerState = v1alpha1.PowerStopped })
	require.Equal(t, http.StatusServiceUnavailable, w.read(page).status)
	w.get(http.StatusServiceUnavailable, "GET "+host+"/", header)

	resume()
	w.eventually(func(c *assert.CollectT) { assert.NotNil(c, w.gateway.routes.guestFor(host)) })
	page = w.send("GET "+host+"/", header)
	w.awaitHeld(1)
	w.clock.Step(2 * time.Hour)
	require.Equal(t, http.StatusUnauthorized, w.read(page).status)
}

func TestALongOutageIsReportedAtOnce(t *testing.T) {
	w, s := startRestartable(t, func(g *Gateway) { g.holdTimeout = time.Second })
	s.down.Store(true)
	w.get(http.StatusBadGateway, "GET "+host+"/", header)
	w.eventually(func(c *assert.CollectT) {
		w.gateway.mu.Lock()
		defer w.gateway.mu.Unlock()
		assert.Empty(c, w.gateway.services)
	})
	for range 2 {
		require.Equal(t, http.StatusBadGateway, w.read(w.post("/write")).status)
	}
	require.EqualValues(t, 2, s.count("POST /write").Load(), "a request was held")
	s.down.Store(false)
	w.get(http.StatusOK, "GET "+host+"/", header)
}

func TestHeldRequestsCountTowardTheLimit(t *testing.T) {
	w, s := startRestartable(t, func(g *Gateway) { g.holdTimeout, g.limits.MaxRequests = testwait.Timeout, 2 })
	w.deploy("other", "other.example.net")
	w.await(http.StatusOK, "GET other.example.net/", header)
	s.down.Store(true)
	for held := range 2 {
		w.send("GET "+host+"/", header)
		w.awaitHeld(held + 1)
	}
	w.get(http.StatusServiceUnavailable, "GET "+host+"/", header)
	w.get(http.StatusOK, "GET other.example.net/", header)
}

// Docker's proxy accepts a connection, and closes it at once while nothing listens in the container.
func TestAWriteIsNotSentIntoAConnectionThatIsClosedAtOnce(t *testing.T) {
	w, s := startRestartable(t, func(g *Gateway) {
		patient(g)
		g.settleTime = time.Hour // A busy machine can close the connection late.
	})
	s.refuses.Store(true)
	w.closeIdleConnections()
	write := w.post("/write")
	w.awaitHeld(1)
	w.gateway.mu.Lock()
	w.gateway.settleTime = settleTime
	w.gateway.mu.Unlock()
	s.refuses.Store(false)
	w.echoed(write)
	require.EqualValues(t, 1, s.count("POST /write").Load())
}

func (w *world) closeIdleConnections() {
	w.gateway.mu.Lock()
	defer w.gateway.mu.Unlock()
	for _, guest := range w.gateway.guests {
		guest.site(host).proxy.Close()
	}
}

func TestADroppedPathHoldsNoOtherRequest(t *testing.T) {
	w, s := startRestartable(t, func(g *Gateway) { g.holdTimeout = time.Hour })
	s.picky.Store(true)
	w.get(http.StatusBadGateway, "POST "+host+"/", header)
	w.echoed(w.post("/open/write"))

	s.terse.Store(true) // No probe gets an answer any more.
	w.get(http.StatusBadGateway, "POST "+host+"/", header)
	write := w.post("/open/write")
	w.get(http.StatusOK, "GET "+host+"/open/page", header)
	w.echoed(write)
}

func TestADroppedRequestArrivesAtMostTwice(t *testing.T) {
	w, s := startRestartable(t, patient)
	var burst []net.Conn // It leaves idle connections.
	for range 30 {
		burst = append(burst, w.send("GET "+host+"/", header))
	}
	for _, conn := range burst {
		w.read(conn)
	}
	w.get(http.StatusBadGateway, "GET "+host+"/crash", header)
	require.EqualValues(t, 2, s.count("GET /crash").Load())
}

func TestAWriteAvoidsAConnectionThatItsServiceMayClose(t *testing.T) {
	w, _ := startRestartable(t, patient)
	peer := func(method string) string {
		return w.get(http.StatusOK, method+" "+host+"/", header).header.Get("Peer")
	}
	earlier := []string{peer("GET"), peer("POST")}
	time.Sleep(time.Second)
	require.NotContains(t, earlier, peer("POST"))
}

func TestAWriteReachesAServiceThatDropsEvenTheProbes(t *testing.T) {
	w, s := startRestartable(t, func(g *Gateway) { g.holdTimeout, g.quietTime = time.Hour, quietTime })
	s.picky.Store(true)
	s.terse.Store(true)
	w.get(http.StatusBadGateway, "POST "+host+"/", header)
	w.echoed(w.post("/open/write"))
	require.EqualValues(t, 1, s.count("POST /open/write").Load())
}

func TestAWriteReachesAServiceThatServesOneConnectionAtATime(t *testing.T) {
	w, s := startRestartable(t, patient)
	s.Close()
	listener, err := testport.Relisten(s.Listener.Addr().String())
	require.NoError(t, err)
	single := &httptest.Server{Listener: netutil.LimitListener(listener, 1), Config: &http.Server{Handler: s}}
	single.Start()
	t.Cleanup(single.Close)
	for range 2 {
		w.get(http.StatusOK, "GET "+host+"/", header)
		write := w.post("/write")
		require.NoError(t, write.SetDeadline(time.Now().Add(time.Minute))) // The idle connection would last longer.
		w.echoed(write)
	}
}
