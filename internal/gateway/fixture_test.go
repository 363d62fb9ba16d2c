package gateway

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorilla/websocket"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	testingclock "k8s.io/utils/clock/testing"

	"socialweb.computer/infra-apiserver/internal/controller/guestlogin"
	"socialweb.computer/infra-apiserver/internal/gateway/proxy"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testleak"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/fake"
)

func TestMain(m *testing.M) {
	testguest.RunAgent()
	testleak.Main(m, goleak.IgnoreTopFunction("github.com/ipfs/go-log/writer.(*MirrorWriter).logRoutine"))
}

const (
	host   = "app.example.net"
	token  = "secret-token"
	header = "X-Infra-Token: " + token
)

// world has a gateway, a fake API and a real agent. The guest shares the test's loopback interface, so
// the guest's service is an httptest server.
type world struct {
	*testing.T
	gateway *Gateway
	api     *fake.Clientset
	agent   *testguest.Guest
	clock   *testingclock.FakeClock
	address string
	port    int32
	// https, if set, makes send use TLS.
	https *tls.Config
	// seen is the last request that reached the service, and logins counts the logins by ComputeContract.
	seen    atomic.Pointer[http.Request]
	logins  sync.Map
	apiDown atomic.Bool
}

// start runs a gateway with one deployment, whose private route has a link that expires in an hour.
func start(t *testing.T, trusted ...string) *world {
	return startWith(t, func(*Gateway) {}, trusted...)
}

// startWith is like start, and calls configure before the gateway runs.
func startWith(t *testing.T, configure func(*Gateway), trusted ...string) *world {
	t.Parallel()
	w := &world{T: t, api: fake.NewSimpleClientset(), agent: testguest.Start(t, nil), clock: testingclock.NewFakeClock(time.Now())}
	service := httptest.NewServer(http.HandlerFunc(w.serve))
	t.Cleanup(service.Close)
	w.port = int32(service.Listener.Addr().(*net.TCPAddr).Port)
	w.deploy("web", host)
	proxies, err := proxy.ParseTrusted(trusted)
	require.NoError(t, err)
	signer := w.agent.Certify(t, testguest.NewKey(t), nil)
	w.gateway, err = newGateway(w.api, w.api, func(ctx context.Context, c *v1alpha1.ComputeContract) (*client.Client, error) {
		if w.count(c.Name).Add(1); w.apiDown.Load() {
			return nil, guestlogin.ErrNoCertificate
		}
		return client.Dial(ctx, client.Config{Endpoint: c.Status.Endpoint, HostKeys: c.Status.SSHHostKeys, Signer: signer})
	}, proxies, DefaultLimits())
	require.NoError(t, err)
	w.gateway.clock, w.gateway.holdTimeout, w.gateway.drainTimeout = w.clock, time.Second, 0
	w.gateway.quietTime = time.Hour
	configure(w.gateway)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	w.address = listener.Addr().String()
	early := w.send("GET " + host + askPath + "?domain=" + host)
	var running sync.WaitGroup
	running.Go(func() { assert.NoError(t, w.gateway.Run(t.Context(), listener)) })
	t.Cleanup(running.Wait)
	require.Equal(t, http.StatusOK, w.read(early).status, "a request that precedes the start waits for the routes")
	require.NoError(t, early.Close())
	// The fake API loses the changes that precede a watch.
	w.eventually(func(c *assert.CollectT) { assert.Len(c, w.api.Actions(), 8) })
	return w
}

func (w *world) count(contract string) *atomic.Int32 {
	n, _ := w.logins.LoadOrStore(contract, new(atomic.Int32))
	return n.(*atomic.Int32)
}

// serve is the guest's service.
func (w *world) serve(rw http.ResponseWriter, r *http.Request) {
	w.seen.Store(r.Clone(context.Background()))
	switch r.URL.Path {
	case "/socket":
		conn, err := (&websocket.Upgrader{CheckOrigin: func(*http.Request) bool { return true }}).Upgrade(rw, r, http.Header{"Set-Cookie": {"a=1; Domain=example.net"}})
		if err == nil {
			_, _ = io.Copy(conn.NetConn(), conn.NetConn())
			_ = conn.Close()
		}
	case "/events":
		_, _ = io.WriteString(rw, "first\n")
		rw.(http.Flusher).Flush()
		fallthrough
	case "/silent":
		<-r.Context().Done()
	case "/unframed", "/unframed-open":
		rw.Header().Set("Transfer-Encoding", "identity") // net/http then sends neither a length nor chunks
		_, _ = io.WriteString(rw, "first\n")
		rw.(http.Flusher).Flush()
		if r.URL.Path == "/unframed-open" {
			<-r.Context().Done()
		}
	case "/download":
		for chunk := make([]byte, 1<<16); r.Context().Err() == nil; {
			_, _ = rw.Write(chunk)
		}
	case "/huge":
		rw.Header().Set("Huge", strings.Repeat("x", proxy.MaxHeaderBytes))
	case "/upload":
		if r.URL.Query().Has("early") {
			_ = http.NewResponseController(rw).EnableFullDuplex()
			rw.(http.Flusher).Flush()
		}
		n, _ := io.Copy(io.Discard, r.Body)
		fmt.Fprint(rw, n, " ", r.Trailer.Get("Sum"))
	case "/raw":
		conn, _, _ := rw.(http.Hijacker).Hijack()
		fmt.Fprint(conn, strings.Join(r.Header["Want-Line"], "\r\n"), "\r\n\r\n")
		_ = conn.Close()
	case "/abort":
		panic(http.ErrAbortHandler)
	default:
		for name, values := range r.Header {
			if wanted, ok := strings.CutPrefix(name, "Want-"); ok {
				rw.Header()[wanted] = values
			}
		}
	}
}

// deploy creates a deployment and a ComputeContract that both have the given name.
func (w *world) deploy(name, host string) {
	w.contract(name)
	link := v1alpha1.RouteLink{Name: "a", SHA256: v1alpha1.HashRouteToken(token), ExpiresAt: &metav1.Time{Time: w.clock.Now().Add(time.Hour)}}
	_, err := w.api.SocialwebV1alpha1().Infras().Create(w.Context(), &v1alpha1.Infra{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec:       v1alpha1.InfraSpec{Routes: []v1alpha1.Route{{Host: host, Contract: "front", Port: w.port, Links: []v1alpha1.RouteLink{link}}}},
		Status:     v1alpha1.InfraStatus{Requests: entry(name)},
	}, metav1.CreateOptions{})
	require.NoError(w, err)
}

func entry(name string) []v1alpha1.ContractRequest {
	return []v1alpha1.ContractRequest{{Contract: "front", ComputeContract: name, UID: types.UID(name)}}
}

func (w *world) contract(name string) {
	_, err := w.api.SocialwebV1alpha1().ComputeContracts().Create(w.Context(), &v1alpha1.ComputeContract{
		ObjectMeta: metav1.ObjectMeta{Name: name, UID: types.UID(name)},
		Status:     v1alpha1.ComputeContractStatus{Phase: v1alpha1.ComputeHeld, Endpoint: w.agent.Address, SSHHostKeys: []string{w.agent.HostKey(w)}},
	}, metav1.CreateOptions{})
	require.NoError(w, err)
}

// change edits an object, and returns a function that undoes the edit.
func change[T any](w *world, api interface {
	Get(context.Context, string, metav1.GetOptions) (T, error)
	Update(context.Context, T, metav1.UpdateOptions) (T, error)
}, name string, edit func(T)) (undo func()) {
	update := func(o T) {
		_, err := api.Update(w.Context(), o, metav1.UpdateOptions{})
		require.NoError(w, err)
	}
	before, err := api.Get(w.Context(), name, metav1.GetOptions{})
	require.NoError(w, err)
	after, _ := api.Get(w.Context(), name, metav1.GetOptions{})
	edit(after)
	update(after)
	return func() { update(before) }
}

func (w *world) editInfra(edit func(*v1alpha1.Infra)) (undo func()) {
	return change(w, w.api.SocialwebV1alpha1().Infras(), "web", edit)
}

func (w *world) editRoute(edit func(*v1alpha1.Route)) (undo func()) {
	return w.editInfra(func(i *v1alpha1.Infra) { edit(&i.Spec.Routes[0]) })
}

func (w *world) editGuest(name string, edit func(*v1alpha1.ComputeContract)) (undo func()) {
	return change(w, w.api.SocialwebV1alpha1().ComputeContracts(), name, edit)
}

// send writes a request, such as "GET app.example.net/", on a new connection.
func (w *world) send(request string, headers ...string) net.Conn {
	conn, err := net.Dial("tcp", w.address)
	require.NoError(w, err)
	if w.https != nil {
		conn = tls.Client(conn, w.https)
	}
	w.Cleanup(func() { _ = conn.Close() })
	require.NoError(w, conn.SetDeadline(time.Now().Add(testwait.Timeout)))
	method, target, _ := strings.Cut(request, " ")
	name, path, _ := strings.Cut(target, "/")
	_, err = io.WriteString(conn, strings.Join(append([]string{method + " /" + path + " HTTP/1.1", "Host: " + name}, headers...), "\r\n")+"\r\n\r\n")
	require.NoError(w, err)
	return conn
}

// reply is a response whose body may still be open.
type reply struct {
	status int
	header http.Header
	body   io.Reader
}

func (w *world) read(conn net.Conn) reply {
	response, err := http.ReadResponse(bufio.NewReader(conn), nil) //nolint:bodyclose // the test closes the connection
	require.NoError(w, err)
	return reply{response.StatusCode, response.Header, response.Body}
}

// get sends a request, and requires the given status.
func (w *world) get(status int, request string, headers ...string) reply {
	w.Helper()
	r := w.read(w.send(request, headers...))
	require.Equal(w, status, r.status, "%s %.200q", request, headers)
	return r
}

// await repeats a request until it gets the given status.
func (w *world) await(status int, request string, headers ...string) {
	w.Helper()
	w.eventually(func(c *assert.CollectT) {
		conn := w.send(request, headers...)
		assert.Equal(c, status, w.read(conn).status, request)
		assert.NoError(c, conn.Close())
	})
}

func (w *world) eventually(check func(*assert.CollectT)) {
	w.Helper()
	require.EventuallyWithT(w, check, testwait.Timeout, 5*time.Millisecond)
}

func (w *world) awaitStreams(want int) {
	w.Helper()
	w.eventually(func(c *assert.CollectT) {
		w.gateway.mu.Lock()
		defer w.gateway.mu.Unlock()
		assert.Len(c, w.gateway.streams, want)
	})
}

// socket opens a WebSocket to the echo service. The service echoes bytes, so the test skips the framing.
func (w *world) socket(headers ...string) net.Conn {
	w.Helper()
	conn := w.send("GET "+host+"/socket", append(headers, upgrade...)...)
	r := w.read(conn)
	require.Equal(w, http.StatusSwitchingProtocols, r.status)
	require.Equal(w, []string{"a=1"}, r.header["Set-Cookie"])
	w.echo(conn)
	return conn
}

var upgrade = []string{"Connection: Upgrade", "Upgrade: websocket", "Sec-WebSocket-Version: 13", "Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA=="}

func (w *world) echo(conn net.Conn) {
	w.Helper()
	_, err := io.WriteString(conn, "ping")
	require.NoError(w, err)
	got, _ := io.ReadAll(io.LimitReader(conn, 4))
	require.Equal(w, "ping", string(got))
}

// closed requires that the gateway ends a stream before the connection's deadline.
func (w *world) closed(stream io.Reader) {
	w.Helper()
	_, err := io.Copy(io.Discard, stream)
	require.NotErrorIs(w, err, os.ErrDeadlineExceeded)
}
