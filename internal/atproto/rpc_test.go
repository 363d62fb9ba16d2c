package atproto

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	testclock "k8s.io/utils/clock/testing"

	"socialweb.computer/infra-apiserver/internal/testutil/testport"
)

const (
	putMethod    = "com.atproto.repo.putRecord"
	latestMethod = "com.atproto.sync.getLatestCommit"
)

func put(c *Client) error {
	_, err := c.PutRecord(context.Background(), testKey, testValue("A"), Swap{})
	return err
}

func get(c *Client) error {
	_, err := c.LatestCommit(context.Background())
	return err
}

// hangUp reads the request and closes the connection without a response.
func hangUp(w http.ResponseWriter, r *http.Request) {
	buf := make([]byte, 1<<20)
	_, _ = r.Body.Read(buf)
	conn, _, err := w.(http.Hijacker).Hijack()
	if err == nil {
		_ = conn.Close()
	}
}

// truncate sends a body that is shorter than its Content-Length.
func truncate(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Length", "1000")
	_, _ = w.Write([]byte(`{"cid":`))
}

func status(code int) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(code) }
}

// TestOutcomeOfFailedCalls checks the error and the number of attempts for each kind of failure.
// The storage layer uses these errors to decide whether a write may have been applied.
func TestOutcomeOfFailedCalls(t *testing.T) {
	for name, tc := range map[string]struct {
		handler     http.HandlerFunc
		read, write error
		reads       int
	}{
		"hang-up":    {hangUp, ErrUnavailable, ErrUnknownOutcome, 3},
		"truncated":  {truncate, ErrUnavailable, ErrUnknownOutcome, 3},
		"500":        {status(500), ErrUnavailable, ErrUnknownOutcome, 3},
		"502":        {status(502), ErrUnavailable, ErrUnknownOutcome, 3},
		"503":        {status(503), ErrUnavailable, ErrUnknownOutcome, 3},
		"504":        {status(504), ErrUnavailable, ErrUnknownOutcome, 3},
		"404":        {status(404), ErrUnavailable, ErrUnavailable, 1},
		"302":        {status(302), ErrUnavailable, ErrUnavailable, 1},
		"429":        {status(429), ErrRateLimited, ErrRateLimited, 1},
		"not json":   {func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("<html>")) }, ErrBadData, ErrUnknownOutcome, 1},
		"no content": {func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("{}")) }, ErrBadData, ErrUnknownOutcome, 1},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFakePDS(t)
			f.on(putMethod, tc.handler)
			f.on(latestMethod, tc.handler)
			c := f.client(t, nil)
			if err := put(c); !errors.Is(err, tc.write) {
				t.Errorf("write: %v, want %v", err, tc.write)
			}
			if n := f.count(putMethod); n != 1 {
				t.Errorf("the write was sent %d times, want 1", n)
			}
			if err := get(c); !errors.Is(err, tc.read) || errors.Is(err, ErrUnknownOutcome) {
				t.Errorf("read: %v, want %v", err, tc.read)
			}
			if n := f.count(latestMethod); n != tc.reads {
				t.Errorf("the read was sent %d times, want %d", n, tc.reads)
			}
		})
	}
}

func TestRefusedConnectionIsUnavailable(t *testing.T) {
	unused, err := testport.Free() // the port of a closed server could be reused by another test
	if err != nil {
		t.Fatal(err)
	}
	c := newFakePDS(t).client(t, func(cfg *Config) { cfg.PDS = "http://" + unused })
	for _, err := range []error{put(c), get(c)} {
		if !errors.Is(err, ErrUnavailable) || errors.Is(err, ErrUnknownOutcome) {
			t.Errorf("%v, want %v", err, ErrUnavailable)
		}
	}
}

// If a write times out, the client must report that its outcome is unknown. If a read times out,
// the client must not retry it.
func TestTimeouts(t *testing.T) {
	if _, err := timeOut(t, putMethod, put); !errors.Is(err, ErrUnknownOutcome) || !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("write: got %v, want ErrUnknownOutcome and DeadlineExceeded", err)
	}
	sent, err := timeOut(t, latestMethod, get)
	if !errors.Is(err, ErrUnavailable) || !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("read: got %v, want ErrUnavailable and DeadlineExceeded", err)
	}
	if sent != 1 {
		t.Errorf("a read that timed out was sent %d times, want 1", sent)
	}
}

// timeOut makes a call to a server that never responds. If the call times out before it reaches the
// server, timeOut retries with twice the timeout. The results are the number of requests that
// reached the server, and the call's error.
func timeOut(t *testing.T, method string, do func(*Client) error) (sent int, err error) {
	t.Helper()
	for timeout := 50 * time.Millisecond; timeout < time.Minute; timeout *= 2 {
		f := newFakePDS(t)
		f.on(method, func(_ http.ResponseWriter, r *http.Request) {
			_, _ = r.Body.Read(make([]byte, 1<<20)) // the server detects a disconnect only after the body is read
			<-r.Context().Done()
		})
		err = do(f.client(t, func(cfg *Config) { cfg.Timeout = timeout }))
		if sent = f.count(method); sent > 0 {
			return sent, err
		}
	}
	t.Fatalf("%s never reached the server: %v", method, err)
	return 0, err
}

// TestUnansweredHandshakeOfTLSIsUnavailable sends a write to a server that never completes the TLS
// handshake. The error must show that the write was not applied.
func TestUnansweredHandshakeOfTLSIsUnavailable(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	f := newFakePDS(t)
	c := f.client(t, func(cfg *Config) {
		cfg.PDS = "https://" + l.Addr().String()
		cfg.Timeout = 50 * time.Millisecond
	})
	if err := put(c); !errors.Is(err, ErrUnavailable) || errors.Is(err, ErrUnknownOutcome) {
		t.Errorf("got %v, want ErrUnavailable because the headers were never sent", err)
	}
}

func TestReadRecoversFromAShortFailure(t *testing.T) {
	f := newFakePDS(t)
	f.on(latestMethod, func(w http.ResponseWriter, r *http.Request) {
		if f.count(latestMethod) < 3 {
			hangUp(w, r)
			return
		}
		reply(w, 200, map[string]any{"cid": "bafyreidfayvfuwqa7qlnopdjiqrxzs6blmoeu4rujcjtnci5beludirz2a", "rev": "3kabcdefghi22"})
	})
	if err := get(f.client(t, nil)); err != nil {
		t.Error(err)
	}
}

func TestCancellationEndsTheCall(t *testing.T) {
	f := newFakePDS(t)
	ctx, cancel := context.WithCancel(t.Context())
	f.on(latestMethod, func(_ http.ResponseWriter, r *http.Request) {
		cancel()
		<-r.Context().Done()
	})
	if _, err := f.client(t, nil).LatestCommit(ctx); !errors.Is(err, context.Canceled) || !errors.Is(err, ErrUnavailable) {
		t.Errorf("got %v, want Canceled and ErrUnavailable", err)
	}
	if n := f.count(latestMethod); n != 1 {
		t.Errorf("the read was sent %d times, want 1", n)
	}
}

func TestOversizedResponseIsBadData(t *testing.T) {
	f := newFakePDS(t)
	f.respond("com.atproto.x.y", 200, map[string]any{"x": strings.Repeat("x", 1000)})
	c := f.client(t, nil)
	var out map[string]any
	for limit, want := range map[int64]error{100: ErrBadData, 1008: ErrBadData, 1009: nil, 5000: nil} {
		err := c.rpc.call(t.Context(), &call{method: "com.atproto.x.y", out: &out, limit: limit})
		if !errors.Is(err, want) {
			t.Errorf("limit %d: got %v, want %v", limit, err, want)
		}
	}
}

// The client must never follow a redirect. Following one could apply a write twice, or send it to
// another server.
func TestRedirectsAreNotFollowed(t *testing.T) {
	other := newFakePDS(t)
	f := newFakePDS(t)
	f.on(putMethod, func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, other.URL+r.URL.Path, http.StatusTemporaryRedirect)
	})
	followsAll := &http.Client{}
	defer followsAll.CloseIdleConnections()
	for _, err := range []error{put(f.client(t, nil)), put(f.client(t, func(cfg *Config) { cfg.HTTP = followsAll }))} {
		if !errors.Is(err, ErrUnavailable) {
			t.Errorf("got %v, want ErrUnavailable", err)
		}
	}
	if n := other.count(putMethod); n != 0 {
		t.Errorf("the redirect was followed")
	}
}

func TestObserveIsCalledForEveryRequest(t *testing.T) {
	f := newFakePDS(t)
	f.respond(putMethod, 400, xrpcError("InvalidSwap", ""))
	f.on(latestMethod, hangUp)
	var got []string
	c := f.client(t, func(cfg *Config) {
		cfg.Observe = func(method string, status int, took time.Duration) {
			got = append(got, fmt.Sprint(method, " ", status, " ", took >= 0))
		}
	})
	if put(c) == nil || get(c) == nil {
		t.Error("a call succeeded, want both to fail")
	}
	want := []string{putMethod + " 400 true", latestMethod + " 0 true", latestMethod + " 0 true", latestMethod + " 0 true"}
	if !slices.Equal(got, want) {
		t.Errorf("observed %q, want %q", got, want)
	}
}

func TestErrorsHoldNoSecrets(t *testing.T) {
	f := newFakePDS(t)
	f.respond(putMethod, 401, xrpcError("AuthMissing", "no"))
	f.on("com.atproto.server.createSession", func(w http.ResponseWriter, r *http.Request) {
		b := make([]byte, 1000)
		n, _ := r.Body.Read(b)
		reply(w, 401, xrpcError("AuthenticationRequired", "you sent "+string(b[:n])))
	})
	creds := Credentials{Identifier: "alice.test", Password: "hunter2"}
	_, err := Login(t.Context(), f.URL, creds, LoginOptions{HTTP: f.config(t).HTTP})
	if !errors.Is(err, ErrUnauthorized) || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("login: got %v, want ErrUnauthorized without the password", err)
	}
	err = put(f.client(t, func(cfg *Config) { cfg.Auth = staticAuth("sesame") }))
	if !errors.Is(err, ErrUnauthorized) || strings.Contains(err.Error(), "sesame") {
		t.Errorf("put: got %v, want ErrUnauthorized without the token", err)
	}
}

// After a response with status 429, the client must send no requests until the rate limit resets.
func TestClientPausesAfter429(t *testing.T) {
	f := newFakePDS(t)
	f.on(latestMethod, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("RateLimit-Limit", "3000")
		w.Header().Set("RateLimit-Remaining", "0")
		w.Header().Set("RateLimit-Reset", fmt.Sprint(start.Add(time.Minute).Unix()))
		reply(w, 429, xrpcError("RateLimitExceeded", "Rate Limit Exceeded"))
	})
	c := f.client(t, func(cfg *Config) { cfg.Clock = testclock.NewFakeClock(start) })
	for range 5 {
		if err := get(c); RetryAfter(err) != time.Minute {
			t.Errorf("got %v, want a rate limit error with a delay of 1 minute", err)
		}
	}
	if err := put(c); !errors.Is(err, ErrRateLimited) {
		t.Errorf("write while the host is paused: got %v, want ErrRateLimited", err)
	}
	if f.count(latestMethod) != 1 || f.count(putMethod) != 0 {
		t.Errorf("%d reads and %d writes were sent, want 1 and 0", f.count(latestMethod), f.count(putMethod))
	}
}
