package devpds

import (
	"bytes"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"

	"go.uber.org/goleak"

	"socialweb.computer/infra-apiserver/internal/testutil/testleak"
)

func TestMain(m *testing.M) {
	if runCrashChild() {
		return
	}
	slog.SetLogLoggerLevel(slog.LevelWarn) // indigo's verifier logs verbosely
	// The dependency go-log starts this goroutine during initialization and never stops it.
	testleak.Main(m, goleak.IgnoreTopFunction("github.com/ipfs/go-log/writer.(*MirrorWriter).logRoutine"))
}

const collection = "computer.socialweb.infra"

// caller is a test client that sends raw XRPC requests. It either uses HTTP or calls a handler
// directly.
type caller struct {
	t     testing.TB
	h     http.Handler // if nil, requests are sent over HTTP
	base  string
	token string
	admin string // administrator's password
	did   string
}

// xrpcResponse is the response to a request.
type xrpcResponse struct {
	status int
	header http.Header
	raw    []byte
	body   object // nil unless the response is JSON
}

func (a xrpcResponse) text(key string) string {
	s, _ := a.body[key].(string)
	return s
}

// do sends one request.
func (c *caller) do(method, nsid string, query url.Values, body any) xrpcResponse {
	c.t.Helper()
	var in []byte
	switch b := body.(type) {
	case nil:
	case string:
		in = []byte(b)
	default:
		var err error
		if in, err = json.Marshal(b); err != nil {
			c.t.Fatal(err)
		}
	}
	target := c.base + "/xrpc/" + nsid
	if len(query) > 0 {
		target += "?" + query.Encode()
	}
	var reader io.Reader = http.NoBody
	if body != nil {
		reader = bytes.NewReader(in)
	}
	req, err := http.NewRequestWithContext(c.t.Context(), method, target, reader)
	if err != nil {
		c.t.Fatal(err)
	}
	if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	switch {
	case c.admin != "":
		req.SetBasicAuth("admin", c.admin)
	case c.token != "":
		req.Header.Set("Authorization", "Bearer "+c.token)
	}
	var out xrpcResponse
	if c.h != nil {
		req.RemoteAddr = "127.0.0.1:1"
		w := httptest.NewRecorder()
		c.h.ServeHTTP(w, req)
		out = xrpcResponse{status: w.Code, header: w.Header(), raw: w.Body.Bytes()}
	} else {
		resp, err := testClient.Do(req)
		if err != nil {
			c.t.Fatalf("%s %s: %v", method, nsid, err)
		}
		defer func() { _ = resp.Body.Close() }()
		out = xrpcResponse{status: resp.StatusCode, header: resp.Header}
		if out.raw, err = io.ReadAll(resp.Body); err != nil {
			c.t.Fatalf("%s %s: %v", method, nsid, err)
		}
	}
	_ = json.Unmarshal(out.raw, &out.body) // this fails for a CAR file or an empty body
	return out
}

// testClient disables keep-alives, so that no idle connection outlives a test.
var testClient = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}

func (c *caller) get(nsid string, query ...string) xrpcResponse {
	c.t.Helper()
	return c.do(http.MethodGet, nsid, pairs(query), nil)
}

func (c *caller) post(nsid string, body any) xrpcResponse {
	c.t.Helper()
	return c.do(http.MethodPost, nsid, nil, body)
}

func pairs(list []string) url.Values {
	q := url.Values{}
	for i := 0; i+1 < len(list); i += 2 {
		q.Add(list[i], list[i+1])
	}
	return q
}

// put writes a record. The variadic arguments are additional body fields, as pairs of name and
// value.
func (c *caller) put(rkey string, rec any, more ...any) xrpcResponse {
	c.t.Helper()
	body := object{"repo": c.did, "collection": collection, "rkey": rkey, "record": rec}
	for i := 0; i+1 < len(more); i += 2 {
		body[more[i].(string)] = more[i+1]
	}
	return c.post("com.atproto.repo.putRecord", body)
}

func (c *caller) remove(rkey string, more ...any) xrpcResponse {
	c.t.Helper()
	body := object{"repo": c.did, "collection": collection, "rkey": rkey}
	for i := 0; i+1 < len(more); i += 2 {
		body[more[i].(string)] = more[i+1]
	}
	return c.post("com.atproto.repo.deleteRecord", body)
}

func (c *caller) read(rkey string) xrpcResponse {
	c.t.Helper()
	return c.get("com.atproto.repo.getRecord", "repo", c.did, "collection", collection, "rkey", rkey)
}

// login opens a session for an account.
func (c *caller) login(a Account) *caller {
	c.t.Helper()
	r := c.post("com.atproto.server.createSession", object{"identifier": a.DID, "password": a.Password})
	if r.status != http.StatusOK {
		c.t.Fatalf("createSession: %d %s", r.status, r.text("error"))
	}
	next := *c
	next.token, next.did = r.text("accessJwt"), a.DID
	return &next
}

// open starts a server that is closed when the test ends.
func open(t testing.TB, c Config) *Server {
	t.Helper()
	s, err := Open(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

// memory starts an in-memory server and logs in to its first account. The server opens a port only
// if c.ListenAddr is set.
func memory(t testing.TB, c Config) (*Server, *caller) {
	t.Helper()
	c.Memory = true
	if c.ListenAddr == "" {
		c.ListenAddr, c.PublicURL = "-", "http://pds.test"
	}
	s := open(t, c)
	return s, (&caller{t: t, h: s.Handler(), base: s.URL()}).login(s.Accounts()[0])
}

// want fails the test unless the response has this status and this error name.
func (a xrpcResponse) want(t testing.TB, status int, name string) xrpcResponse {
	t.Helper()
	if a.status != status || a.text("error") != name {
		t.Fatalf("response = %d %s, want %d %q", a.status, a.raw, status, name)
	}
	return a
}
