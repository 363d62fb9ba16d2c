package proxy

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// bubble has a server, and one HTTP/2 connection to it. It runs within synctest.
type bubble struct {
	*testing.T
	server  *Server
	visitor *http.ClientConn
	// deaf makes the visitor stop reading from its socket.
	deaf atomic.Bool
}

// pipes is a listener for connections in memory.
type pipes chan net.Conn

func (l pipes) Accept() (net.Conn, error) {
	if conn, open := <-l; open {
		return conn, nil
	}
	return nil, net.ErrClosed
}
func (l pipes) Close() error { close(l); return nil }
func (pipes) Addr() net.Addr { return &net.TCPAddr{} }

func (l pipes) dial() net.Conn {
	ours, theirs := net.Pipe()
	l <- theirs
	return ours
}

type deafConn struct {
	net.Conn
	bubble *bubble
}

func (c deafConn) Read(p []byte) (int, error) {
	if c.bubble.deaf.Load() {
		<-c.bubble.Context().Done()
	}
	return c.Conn.Read(p)
}

// serveBytes answers /N with N bytes more than it has received. They have a length unless the query is "chunked". The
// query "held" delays a request. It replaces ReverseProxy, whose mutex would stop the time of synctest.
func serveBytes(w http.ResponseWriter, r *http.Request) {
	if TakeSlot(r) != nil {
		return
	}
	if r.URL.RawQuery == "held" {
		time.Sleep(3 * ConnectTimeout)
	}
	size, _ := strconv.ParseInt(r.URL.Path[1:], 10, 64)
	uploaded, _ := io.Copy(io.Discard, r.Body)
	response := &http.Response{ContentLength: size + uploaded, Body: io.NopCloser(bytes.NewReader(make([]byte, size+uploaded)))}
	if r.URL.RawQuery == "chunked" {
		response.ContentLength = -1
	}
	w.(*stream).expect(response)
	_, _ = io.Copy(w, struct{ io.Reader }{response.Body})
	_ = response.Body.Close()
}

// inBubble has a budget for two windows. The visitor buffers window bytes of each response.
func inBubble(t *testing.T, window int, test func(*bubble)) { withBudget(t, 6, window, test) }

func withBudget(t *testing.T, budget, window int, test func(*bubble)) {
	synctest.Test(t, func(t *testing.T) {
		b, front := &bubble{T: t, server: NewServer(t.Context(), http.HandlerFunc(serveBytes))}, make(pipes)
		b.server.SetBudget(budget)
		b.server.Protocols = new(http.Protocols)
		b.server.Protocols.SetUnencryptedHTTP2(true)
		go b.server.Serve(front) //nolint:errcheck // it ends with Close
		t.Cleanup(func() {
			_ = b.server.Close()
			time.Sleep(time.Minute)
			require.Zero(t, b.charged())
			require.Zero(t, b.heldSlots())
		})
		var err error
		b.visitor, err = (&http.Transport{
			Protocols: b.server.Protocols, HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: window},
			DialContext: func(context.Context, string, string) (net.Conn, error) { return deafConn{front.dial(), b}, nil },
		}).NewClientConn(t.Context(), "http", "app:80")
		require.NoError(t, err)
		synctest.Wait()
		test(b)
	})
}

func (b *bubble) charged() int64 {
	b.server.mu.Lock()
	defer b.server.mu.Unlock()
	return b.server.charged
}

func (b *bubble) heldSlots() int64 {
	b.server.mu.Lock()
	defer b.server.mu.Unlock()
	return b.server.heldSlots
}

// start sends a request, and lets a second pass. The returned function reads the response, and returns its length or -1.
func (b *bubble) start(target string, upload int) (read func() int) {
	defer time.Sleep(time.Second)
	return b.send(target, upload)
}

// send is like start, and lets no time pass.
func (b *bubble) send(target string, upload int) (read func() int) {
	request, err := http.NewRequestWithContext(b.Context(), http.MethodPost, "http://app"+target, bytes.NewReader(make([]byte, upload)))
	require.NoError(b, err)
	answer := make(chan io.Reader, 1)
	go func() {
		if response, err := b.visitor.RoundTrip(request); err == nil { //nolint:bodyclose // the test's context ends it
			answer <- response.Body
		} else {
			answer <- iotest.ErrReader(err)
		}
	}()
	synctest.Wait()
	return func() int {
		if n, err := io.Copy(io.Discard, <-answer); err == nil {
			return int(n)
		}
		return -1
	}
}

func TestOnlyTheLongestBlockedStreamIsReset(t *testing.T) {
	for _, target := range []string{"/3000000", "/3000000?chunked"} {
		inBubble(t, 64<<10, func(b *bubble) {
			first, second, third := b.start(target, 0), b.start(target, 0), b.start(target, 0)
			require.EqualValues(b, 2*windowBytes, b.charged())
			require.Equal(b, []int{-1, 3000000, 3000000}, []int{first(), second(), third()})
		})
	}
}

func TestSmallResponsesAreChargedLittle(t *testing.T) {
	for target, limit := range map[string]int64{"/20000": 20000, "/20000?chunked": readAheadBytes} {
		inBubble(t, 1<<10, func(b *bubble) {
			var reads []func() int
			for range 30 {
				reads = append(reads, b.start(target, 0))
			}
			require.Positive(b, b.charged())
			require.LessOrEqual(b, b.charged(), 30*limit)
			for _, read := range reads {
				require.Equal(b, 20000, read())
			}
		})
	}
}

func TestTinyBlockedResponsesAreBoundedInNumberAndTime(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.server.mu.Lock()
		b.server.MaxWaiting = 2
		b.server.mu.Unlock()
		first, second, third := b.start("/10", 0), b.start("/10", 0), b.start("/10", 0)
		require.Equal(b, []int{-1, 10}, []int{first(), second()})
		time.Sleep(DefaultStallTimeout)
		require.Equal(b, -1, third())
	})
}

func TestAStreamThatCannotBeResetEndsItsConnection(t *testing.T) {
	inBubble(t, 64<<10, func(b *bubble) {
		b.start("/3000000", 0)
		b.deaf.Store(true)
		b.start("/3000000", 0)
		require.Greater(b, b.charged(), int64(2*windowBytes))
		b.start("/3000000", 0)
		require.Zero(b, b.charged())
	})
}

func TestASlowResetSparesASocketThatIsNotBlocked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours, theirs := net.Pipe()
		s, done := &stream{ResponseWriter: httptest.NewRecorder(), socket: &visitorConn{Conn: ours}}, make(chan struct{})
		time.AfterFunc(10*resetGrace, func() { close(done) })
		s.reset(done)
		require.NoError(t, theirs.SetDeadline(time.Time{}), "the socket is closed")
	})
}

func TestAHeldUploadIsChargedAndKeepsItsBody(t *testing.T) {
	inBubble(t, 64<<10, func(b *bubble) {
		large, small := b.start("/0?held", 3000000), b.start("/0?held", 100)
		require.EqualValues(b, minUploadWindow+100, b.charged())
		require.Equal(b, []int{3000000, 100}, []int{large(), small()})
	})
}
