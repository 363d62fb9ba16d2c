package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"
)

// loginInterval is the shortest time between two logins. The usual limit of a firewall is six in 30 seconds.
const loginInterval = 10 * time.Second

// Tunnel is the connection to a server. It logs in again only if that connection is lost. It is safe for concurrent use.
type Tunnel struct {
	Options
	// lifetime limits the logins, which all requests share.
	lifetime context.Context
	end      context.CancelFunc

	mu      sync.Mutex
	current *attempt
}

// Options configures a Tunnel.
type Options struct {
	Server Address
	// Messages receives what ssh prints during a slow login. If it is nil, only the error of a failed login has that text.
	Messages io.Writer
	// Batch keeps ssh from asking questions.
	Batch bool
}

// attempt is one login. The other fields are set when done is closed.
type attempt struct {
	done chan struct{}
	conn *http.ClientConn
	err  error
	// retryAt is when a failed or lost connection may be replaced.
	retryAt time.Time
}

// Open logs in to a server. The context limits only that login. The caller must close the Tunnel.
func Open(ctx context.Context, o Options) (*Tunnel, error) {
	t := &Tunnel{Options: o}
	t.lifetime, t.end = context.WithCancel(context.WithoutCancel(ctx))
	if _, err := t.connection(ctx); err != nil {
		t.Close()
		return nil, err
	}
	return t, nil
}

// Close ends all requests and connections.
func (t *Tunnel) Close() {
	t.end()
	a := t.attempt()
	if <-a.done; a.err == nil {
		_ = a.conn.Close() // Nothing waits for an answer.
	}
}

// attempt returns the current login, and starts one if that is due.
func (t *Tunnel) attempt() *attempt {
	t.mu.Lock()
	defer t.mu.Unlock()
	previous := t.current
	if previous != nil && (t.lifetime.Err() != nil || !previous.expired()) {
		return previous
	}
	a := &attempt{done: make(chan struct{})}
	t.current = a
	go func() {
		defer close(a.done)
		transport := &http.Transport{Protocols: onlyHTTP2(), DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return t.login(ctx) }}
		a.conn, a.err = transport.NewClientConn(t.lifetime, "http", "server.invalid:80")
		if previous != nil { // The first loss is repaired at once.
			a.retryAt = time.Now().Add(loginInterval)
		}
	}()
	return a
}

func (a *attempt) expired() bool {
	select {
	case <-a.done:
		return (a.err != nil || a.conn.Err() != nil) && time.Now().After(a.retryAt)
	default:
		return false
	}
}

func (t *Tunnel) connection(ctx context.Context) (*http.ClientConn, error) {
	a := t.attempt()
	select {
	case <-a.done:
		return a.conn, a.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// RoundTrip implements http.RoundTripper for requests to [APIServer]. It never repeats a request. Unless the request's
// context has ended, an error is an *[Error].
func (t *Tunnel) RoundTrip(r *http.Request) (*http.Response, error) {
	conn, err := t.connection(r.Context())
	if err != nil {
		if r.Body != nil {
			_ = r.Body.Close() // The first error is the cause.
		}
		return nil, err
	}
	response, err := conn.RoundTrip(r)
	if err != nil {
		return nil, cmp.Or[error](r.Context().Err(), &Error{StepSSH, t.Server, fmt.Sprintf("the connection was lost (%v): check the network, and run the command again", err)})
	}
	step := Step(response.Header.Get(stepHeader))
	if step == "" {
		return response, nil
	}
	defer response.Body.Close()                                         //nolint:errcheck // only read
	message, _ := io.ReadAll(io.LimitReader(response.Body, maxMessage)) // The step is known in any case.
	return nil, &Error{step, t.Server, strings.TrimSpace(string(message))}
}

// DialContext opens a TCP connection from the server. The context limits only the attempt. The connection has no deadlines.
func (t *Tunnel) DialContext(ctx context.Context, _, address string) (net.Conn, error) {
	lifetime, cancel := context.WithCancel(context.WithoutCancel(ctx))
	body, in := io.Pipe()
	end := func() {
		cancel()
		_ = in.Close() // It never fails.
	}
	defer context.AfterFunc(ctx, end)()
	request := &http.Request{Method: http.MethodConnect, URL: &url.URL{Scheme: "http", Host: address}, Header: http.Header{}, Body: body}
	response, err := t.RoundTrip(request.WithContext(lifetime)) //nolint:bodyclose // the stream closes it
	if err != nil {
		end()
		return nil, cmp.Or(ctx.Err(), err)
	}
	return &stream{guestReader{response.Body}, in, func() {
		end()
		_ = response.Body.Close() // only read
	}}, nil
}

// guestReader reports the errors of HTTP/2 as those of a network, so that an SSH client does not mistake them for a refused key.
type guestReader struct{ body io.Reader }

func (r guestReader) Read(p []byte) (int, error) {
	n, err := r.body.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		err = &net.OpError{Op: "read", Net: "ssh", Err: err}
	}
	return n, err
}
