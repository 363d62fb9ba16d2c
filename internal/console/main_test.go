package console

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/gorilla/websocket"
	"github.com/stretchr/testify/require"
	"k8s.io/client-go/rest"
	testingclock "k8s.io/utils/clock/testing"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
)

func TestMain(m *testing.M) {
	testguest.RunAgent()
	testdev.Main(m)
}

// page acts as the console's page. Its fields contain what the live stream has delivered.
type page struct {
	*Server
	t       *testing.T
	clock   *testingclock.FakePassiveClock
	token   string
	updates *websocket.Conn
	rows    map[string]GuestRow
	status  Status
	hosting Hosting
}

// start serves a console for an API server, and logs in. The DID directory knows no account.
func start(t *testing.T, config *rest.Config) *page {
	config = rest.CopyConfig(config)
	config.QPS, config.WarningHandlerWithContext = -1, WarningHandler{}
	c, err := client.New(config)
	require.NoError(t, err)
	directory := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(directory.Close)
	p := &page{t: t, clock: testingclock.NewFakePassiveClock(time.Now()), rows: map[string]GuestRow{}}
	p.Server, err = Listen(t.Context(), Options{
		Client: c, Contracts: c, Context: "test", Program: "kubectl infra", Clock: p.clock,
		Identities: func() *client.Identities {
			return client.NewIdentities(&atproto.DIDResolver{PLCURL: directory.URL, HTTP: directory.Client()}, func() (*client.Client, error) { return c, nil })
		},
	})
	require.NoError(t, err)
	served := make(chan error)
	go func() { served <- p.Serve(t.Context()) }()
	t.Cleanup(func() { require.NoError(t, <-served) })
	var session Session
	p.must("/api/login", Login{p.code()}, &session)
	p.token = session.Token
	p.updates = p.dial("/api/live")
	return p
}

func (p *page) code() string {
	_, code, _ := strings.Cut(p.NewURL(), "/#code=")
	return code
}

// do sends a request with the token and the origin. The headers are pairs that replace these defaults.
func (p *page) do(path string, in any, headers ...string) (*http.Response, string) {
	method, body := http.MethodGet, []byte(nil)
	if in != nil {
		method = http.MethodPost
		body, _ = json.Marshal(in)
	}
	r, err := http.NewRequestWithContext(context.Background(), method, p.origin()+path, bytes.NewReader(body))
	require.NoError(p.t, err)
	r.Header, r.Close = http.Header{"Authorization": {"Bearer " + p.token}, "Origin": {p.origin()}}, true
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	r.Host = r.Header.Get("Host")
	response, err := http.DefaultClient.Do(r)
	require.NoError(p.t, err)
	defer func() { _ = response.Body.Close() }()
	out, err := io.ReadAll(response.Body)
	require.NoError(p.t, err)
	return response, string(out)
}

func (p *page) must(path string, in, out any) {
	p.t.Helper()
	response, body := p.do(path, in) //nolint:bodyclose // do closes it
	require.Equal(p.t, http.StatusOK, response.StatusCode, "%s: %s", path, body)
	require.NoError(p.t, json.Unmarshal([]byte(body), out))
}

func (p *page) fails(status int, message, path string, in any, headers ...string) (f Failure) {
	p.t.Helper()
	response, body := p.do(path, in, headers...) //nolint:bodyclose // do closes it
	require.Equal(p.t, status, response.StatusCode, "%s %q: %s", path, headers, body)
	require.NoError(p.t, json.Unmarshal([]byte(body), &f))
	require.Contains(p.t, f.Message, message)
	return f
}

func (p *page) act(verb string, row GuestRow, value string) (r Result) {
	p.t.Helper()
	p.must("/api/actions/"+verb, ActionRequest{Key: row.Key, UID: row.UID, Value: value, Confirm: row.Name}, &r)
	return r
}

func query(row GuestRow) string { return "?" + url.Values{"key": {row.Key}, "uid": {row.UID}}.Encode() }

func (p *page) dial(path string) *websocket.Conn {
	dialer := websocket.Dialer{Subprotocols: []string{"infra-console", "token." + p.token}}
	conn, _, err := dialer.Dial("ws://"+p.host+path, http.Header{"Origin": {p.origin()}}) //nolint:bodyclose // an upgrade has no body
	require.NoError(p.t, err)
	require.Equal(p.t, "infra-console", conn.Subprotocol())
	beginWait(p.t, conn)
	p.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// beginWait starts the timeout of one wait. A socket can outlive many waits.
func beginWait(t *testing.T, conn *websocket.Conn) {
	t.Helper()
	require.NoError(t, conn.SetReadDeadline(time.Now().Add(time.Minute)))
}

// await applies updates until a condition holds, and returns the last update.
func (p *page) await(what string, done func() bool) (u Update) {
	p.t.Helper()
	beginWait(p.t, p.updates)
	for !done() {
		u = Update{}
		require.NoError(p.t, p.updates.ReadJSON(&u), "waiting for %s; status %+v, hosting %v, rows %.2000s", what, p.status, p.hosting, fmt.Sprint(p.rows))
		for _, row := range u.Guests {
			p.rows[row.Key] = row
		}
		for _, key := range u.Removed {
			delete(p.rows, key)
		}
		if u.Status != nil {
			p.status = *u.Status
		}
		if u.Hosting != nil {
			p.hosting = *u.Hosting
		}
	}
	return u
}

func (p *page) awaitConnection(state string) {
	p.t.Helper()
	p.await("the connection to be "+state, func() bool { return p.status.Connection == state })
}

func (p *page) awaitState(key, state string) GuestRow {
	p.t.Helper()
	p.await(key+" to be "+state, func() bool { return p.rows[key].State == state })
	return p.rows[key]
}

// read returns a stream's output up to the wanted text. If that text is empty, it reads up to the
// stream's end, and also returns the final message.
func read(t *testing.T, conn *websocket.Conn, want string) (output, end string) {
	t.Helper()
	output, c := readWithControl(t, conn, want)
	return output, c.Message
}

func readWithControl(t *testing.T, conn *websocket.Conn, want string) (output string, end Control) {
	t.Helper()
	beginWait(t, conn)
	for want == "" || !strings.Contains(output, want) {
		kind, data, err := conn.ReadMessage()
		require.NoError(t, err, "got %.1000q, want %q", output, want)
		var c Control
		if kind == websocket.BinaryMessage {
			output += string(data)
			_ = conn.WriteJSON(Control{Type: "ack", Bytes: len(data)}) // The stream may have ended.
		} else if require.NoError(t, json.Unmarshal(data, &c)); c.Type == "end" {
			require.Empty(t, want, "the stream ended with %q after %.1000q", c.Message, output)
			return output, c
		}
	}
	return output, Control{}
}
