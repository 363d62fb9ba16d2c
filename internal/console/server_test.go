package console

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gorilla/websocket"
	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// mockAPI serves lists from JSON text, and can fail each resource.
type mockAPI struct {
	*httptest.Server
	// items maps a resource to its objects. failures maps "METHOD resource" to a status.
	items, failures sync.Map
	// events feeds the watch of Infras.
	events chan string
	// patches maps an object's name to the body of its latest patch.
	patches sync.Map
}

func newMockAPI(t *testing.T) *mockAPI {
	m := &mockAPI{events: make(chan string)}
	m.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		resource := path.Base(r.URL.Path)
		w.Header().Set("Content-Type", "application/json")
		items, _ := m.items.LoadOrStore(resource, "")
		if r.Method == http.MethodPatch {
			body, _ := io.ReadAll(r.Body)
			m.patches.Store(resource, string(body))
		}
		switch status, failing := m.failures.Load(r.Method + " " + resource); {
		case failing:
			w.WriteHeader(status.(int))
			fmt.Fprintf(w, `{"apiVersion":"v1","kind":"Status","status":"Failure","code":%d,"message":"mock failure"}`, status)
		case resource == "ssh":
			var request v1alpha1.SSHCertificateRequest
			_ = json.NewDecoder(r.Body).Decode(&request)
			key, _, _, _, _ := ssh.ParseAuthorizedKey([]byte(request.Spec.PublicKey))
			certificate, authority := &ssh.Certificate{Key: key, ValidPrincipals: []string{testguest.Principal}}, testguest.NewKey(t)
			_ = certificate.SignCert(rand.Reader, authority)
			fmt.Fprintf(w, `{"status":{"user":"root","endpoint":%s,"certificate":%q,"sshHostKeys":[%q]}}`, items, ssh.MarshalAuthorizedKey(certificate), testguest.Line(authority))
		case r.URL.Query().Has("watch"):
			for events := map[string]chan string{"infras": m.events}[resource]; http.NewResponseController(w).Flush() == nil; {
				select {
				case object := <-events:
					fmt.Fprintf(w, `{"type":"MODIFIED","object":%s}`, object)
				case <-r.Context().Done():
					return
				}
			}
		case r.URL.Query().Has("kept"):
			fmt.Fprintf(w, `{"kept":[%s]}`, items)
		case strings.HasSuffix(resource, "s"):
			fmt.Fprintf(w, `{"items":[%s]}`, items)
		default:
			fmt.Fprint(w, items)
		}
	}))
	t.Cleanup(m.Close)
	return m
}

func (m *mockAPI) start(t *testing.T) *page { return start(t, &rest.Config{Host: m.URL}) }

func infra(name, state, conditions string) string {
	return fmt.Sprintf(`{"apiVersion":"socialweb.computer/v1alpha1","kind":"Infra","metadata":{"name":%q,"uid":"u"},`+
		`"spec":{"contracts":[{"name":"guest","state":%q}]},"status":{"conditions":[%s]}}`, name, state, conditions)
}

// inState returns an Infra whose deployed guest has just entered a state.
func inState(name, state, reason string) string {
	status := fmt.Sprintf(`"status":{"contracts":[{"name":"guest","phase":"Deployed"}],"states":[{"contract":"guest","state":%q,"reason":%q,`+
		`"verdict":"Waiting","step":"Checking","since":%q}],`, state, reason, time.Now().Format(time.RFC3339))
	return strings.Replace(infra(name, "Requested", ""), `"status":{`, status, 1)
}

func condition(kind, status, reason string) string {
	message, _ := json.Marshal("<b>run</b>\n\x1b[2J\u202e rm -rf /" + strings.Repeat("x", 5000))
	return fmt.Sprintf(`{"type":%q,"status":%q,"reason":%q,"message":%s}`, kind, status, reason, message)
}

func TestGuards(t *testing.T) {
	t.Parallel()
	p := newMockAPI(t).start(t)
	require.Len(t, p.token, 64)
	for _, path := range []string{"/api/session", "/api/live", "/api/guest", "/api/backups", "/api/offers", "/api/terminal", "/api/log", "/api/usage", "/%61pi/offers"} {
		p.fails(401, "not logged in", path, nil, "Authorization", "Bearer ", "Cookie", "token="+p.token)
		p.fails(401, "not logged in", path, nil, "Authorization", "", "Sec-WebSocket-Protocol", "infra-console, token."+p.token[1:])
		p.fails(421, "answers only", path, nil, "Host", "rebound.test")
		p.fails(403, "does not come from", path, nil, "Origin", "http://127.0.0.1:1")
		p.fails(403, "does not come from", path, nil, "Origin", "", "Upgrade", "websocket")
	}
	for _, path := range []string{"/api/login", "/api/guests", "/api/actions/stop"} {
		for _, origin := range []string{"", "null", p.origin() + "0"} {
			p.fails(403, "does not come from", path, Login{p.code()}, "Origin", origin)
		}
		p.fails(413, "256 KiB", path, Login{strings.Repeat("x", maxRequest)})
		p.fails(400, "not valid JSON", path, "text")
	}
	p.fails(401, "not logged in", "/api/guests", NewGuest{}, "Authorization", "")
	p.fails(404, "no such page", "/apis/socialweb.computer/v1alpha1/infras", nil)
	p.fails(400, "invalid key", "/api/actions/stop", ActionRequest{Key: "inf/../secrets"})

	for path, policy := range map[string]string{"/": "frame-ancestors 'none'", "/terminal/frame.html": "sandbox allow-scripts;"} {
		response, body := p.do(path, nil, "Authorization", "") //nolint:bodyclose // do closes it
		require.Contains(t, response.Header.Get("Content-Security-Policy"), policy)
		require.Equal(t, path != "/", strings.Contains(response.Header.Get("Content-Security-Policy"), "unsafe-inline"))
		require.Empty(t, response.Header.Get("Set-Cookie")+response.Header.Get("Access-Control-Allow-Origin"))
		require.NotContains(t, body, p.token)
	}

	used, late := p.code(), p.code()
	p.clock.SetTime(p.clock.Now().Add(CodeLifetime - time.Second))
	p.must("/api/login", Login{used}, &Session{})
	p.fails(401, "press Enter", "/api/login", Login{used})
	p.clock.SetTime(p.clock.Now().Add(time.Second))
	p.fails(401, "press Enter", "/api/login", Login{late})
	p.fails(401, "press Enter", "/api/login", Login{})

	conn := p.dial("/api/live")
	_ = conn.WriteMessage(websocket.BinaryMessage, make([]byte, maxRequest+1)) // The server can close the connection first.
	var err error
	for err == nil {
		_, _, err = conn.ReadMessage()
	}
	require.NotContains(t, err.Error(), "timeout", "the server accepted an oversized message")
}

// The user may list only Infras, of which there are 1,000. A change must send one row, and neither an
// outage nor a sleep may lose rows or changes.
func TestLiveRows(t *testing.T) {
	t.Parallel()
	m := newMockAPI(t)
	var all []string
	for i := range 1000 {
		all = append(all, infra(fmt.Sprint("g", i), "Staged", ""))
	}
	m.items.Store("infras", strings.Join(all, ","))
	m.failures.Store("GET ephemeralinfras", 403)
	p := m.start(t)
	p.awaitConnection("live")
	require.Len(t, p.rows, 1000)
	require.Equal(t, []string{"EphemeralInfras are not shown: mock failure"}, p.status.Denied)

	m.events <- infra("g7", "Requested", "")
	require.Len(t, p.await("the change", func() bool { return p.rows["inf/g7/guest"].State == "Requesting" }).Guests, 1)

	m.failures.Store("GET infras", 503)
	m.CloseClientConnections()
	p.awaitConnection("stale")
	require.Len(t, p.rows, 1000)
	late := m.start(t)
	late.await("the outage", func() bool {
		require.NotEqual(t, "live", late.status.Connection)
		return strings.Contains(late.status.Message, "unavailable")
	})
	m.items.Store("infras", all[0]+","+all[1])
	m.failures.Delete("GET infras")
	p.awaitConnection("live")
	require.Len(t, p.rows, 2)

	m.items.Store("infras", all[0]) // The watch misses this change.
	p.clock.SetTime(p.clock.Now().Add(time.Hour))
	p.await("a list after the sleep", func() bool { return len(p.rows) == 1 })
}

func TestFailedWrites(t *testing.T) {
	t.Parallel()
	m := newMockAPI(t)
	m.items.Store("web", infra("web", "Requested", ""))
	p, stop := m.start(t), ActionRequest{Key: "inf/web/guest", UID: "u"}
	for _, c := range []struct {
		api, want int
		message   string
	}{{403, 403, "mock failure"}, {401, 403, "credentials"}, {504, 504, "the write may have succeeded"}} {
		m.failures.Store("PATCH web", c.api)
		p.fails(c.want, c.message, "/api/actions/stop", stop)
	}
	m.failures.Store("GET web", 503)
	require.NotContains(t, p.fails(503, "unavailable", "/api/actions/stop", stop).Message, "succeeded")
	m.failures.Store("GET web", 404)
	p.fails(409, "nothing was changed", "/api/actions/stop", stop)
}

func TestStartWithoutAGuestIsRefused(t *testing.T) {
	t.Parallel()
	m := newMockAPI(t)
	m.items.Store("web", infra("web", "Staged", ""))
	m.start(t).fails(http.StatusUnprocessableEntity, "has no guest", "/api/actions/restart", ActionRequest{Key: "inf/web/guest", UID: "u"})
	_, patched := m.patches.Load("web")
	require.False(t, patched)
}

func TestRecoveryKeyThatWasNeverExportedIsAProblem(t *testing.T) {
	t.Parallel()
	m := newMockAPI(t)
	m.items.Store("computecontracts", `{"metadata":{"name":"cc"},"spec":{"data":{"paths":["/srv"]},"backup":{}}}`)
	m.items.Store("recoverykey", `{"neverExported":true}`)
	p := m.start(t)
	p.await("the problem", func() bool {
		return slices.ContainsFunc(p.status.Problems, func(p Problem) bool { return p.Command == "kubectl infra recovery-key export" })
	})
}

// Every message is hostile, and one name is unsafe. The commands must depend only on reasons and safe names.
func TestProblems(t *testing.T) {
	t.Parallel()
	m := newMockAPI(t)
	hold := condition("OnHold", "True", "RepositoryRolledBack")
	ending := inState("d", "Ending", "Notice")
	m.items.Store("infras", strings.Join([]string{infra("a", "Staged", hold), infra("b;id", "Staged", hold), infra("c", "Staged", condition("OnHold", "True", "UnknownGuest")), ending}, ","))
	m.items.Store("atprotorepos", fmt.Sprintf(`{"metadata":{"name":"me"},"spec":{"credentialsRef":{"name":"me"}},"status":{"did":"did:plc:me","handle":"me.test","conditions":[%s,%s,%s]}}`,
		condition("Orphans", "True", "UnknownGuest"), condition("Executor", "False", "OtherExecutor"), condition("SessionExpiring", "True", "ExpiresSoon")))
	m.items.Store("computeoffers", `{"metadata":{"name":"o"},"spec":{"drain":{"at":"2030-01-01T00:00:00Z"}}}`)
	m.failures.Store("GET manageddeployments", 403)
	p := m.start(t)
	p.await("the problems", func() bool {
		return len(p.status.Problems) == 7 && len(p.status.Notes) == 1 && p.hosting.Message == "mock failure"
	})
	var commands []string
	for _, problem := range slices.Concat(p.status.Problems, p.status.Notes) {
		commands = append(commands, strings.TrimPrefix(problem.Command, "kubectl infra "))
		require.False(t, strings.ContainsAny(problem.Message, "\n\x1b\u202e") || len(problem.Message) > maxText+3, "unsafe message %q", problem.Message)
	}
	require.Equal(t, []string{
		"orphans", "resume a --republish", "", "orphans", "sftp d", "", "host", "host drain o --cancel",
	}, commands)
	require.Equal(t, "me.test", p.status.Account)
	require.Equal(t, "The hosted guests are not known.", p.hosting.Tables[2].Empty)
	_, detail := p.do("/api/guest"+query(p.rows["inf/a/guest"]), nil) //nolint:bodyclose // do closes it
	require.Contains(t, detail, "rm -rf")
	require.NotContains(t, detail+p.rows["inf/a/guest"].Message, "\u202e")
}

// No host has provided one guest, another guest has failed at its host, and the user data of a third
// guest has failed. Each guest must have a problem with a next step.
func TestFailedGuests(t *testing.T) {
	t.Parallel()
	m := newMockAPI(t)
	with := func(name, status, conditions string) string {
		return strings.Replace(infra(name, "Requested", conditions), `"status":{`, `"status":{"contracts":[{"name":"guest",`+status+`}],`, 1)
	}
	winner := `,"winner":"` + oldHost + `"`
	m.items.Store("infras", strings.Join([]string{
		with("a", `"phase":"Failed"`, ""), with("b", `"phase":"Failed"`+winner, ""),
		strings.Replace(with("c", `"phase":"Deployed"`+winner, condition(v1alpha1.ConditionContractsConfigured, "False", "Failed")),
			`"status":{`, `"status":{"states":[{"contract":"guest","state":"`+string(v1alpha1.GuestUserDataFailed)+`"}],`, 1),
		with("d", `"phase":"Deployed"`+winner, ""),
	}, ","))
	p := m.start(t)
	p.awaitConnection("live")
	var got []string
	for _, problem := range p.status.Problems {
		got = append(got, problem.Title+": "+problem.Command)
	}
	require.Equal(t, []string{
		"a: NoGuest: kubectl infra stage a && kubectl infra request a",
		"b: NoGuest: kubectl infra stage b && kubectl infra request b",
		"c: UserDataFailed: kubectl infra logs c",
	}, got)
}

// The guest presents a host key that the receipt lacks. The terminal must refuse that guest, and must
// use a client version that does not bypass OpenSSH.
func TestTerminalLogin(t *testing.T) {
	t.Parallel()
	m := newMockAPI(t)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer func() { _ = listener.Close() }()
	m.items.Store("ssh", fmt.Sprintf(`{"address":"127.0.0.1","port":%d}`, listener.Addr().(*net.TCPAddr).Port))
	m.items.Store("web", strings.Replace(infra("web", "Requested", ""), `"status":{`, `"status":{"requests":[{"contract":"guest","computeContract":"cc"}],`, 1))
	terminal := m.start(t).dial("/api/terminal?key=inf/web/guest&uid=u")
	require.NoError(t, listener.(*net.TCPListener).SetDeadline(time.Now().Add(time.Minute)))
	conn, err := listener.Accept()
	require.NoError(t, err)
	defer func() { _ = conn.Close() }()
	var sent strings.Builder
	config := &ssh.ServerConfig{NoClientAuth: true}
	config.AddHostKey(testguest.NewKey(t))
	_, _, _, err = ssh.NewServerConn(recorded{conn, io.TeeReader(conn, &sent)}, config)
	require.Error(t, err)
	_, end := read(t, terminal, "")
	require.Contains(t, end, "host key does not match")
	require.Regexp(t, "^SSH-2.0-kubectl_infra\r\n", sent.String()[:30])
}

type recorded struct {
	net.Conn
	in io.Reader
}

func (r recorded) Read(p []byte) (int, error) { return r.in.Read(p) }
