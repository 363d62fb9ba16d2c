// Package checktest tests the three kinds of check against a real guest of any provider.
package checktest

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/controller/check"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/testutil/testtransfer"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// patient is the timeout in seconds of an attempt that must not time out.
const patient = 60

// Run runs passing and failing checks. The guest needs only a shell, cat and sleep.
func Run(t *testing.T, config client.Config) {
	t.Helper()
	g := testtransfer.Dial(t, config)
	expect := func(want string, c v1alpha1.Check, timeout int32) {
		t.Helper()
		c.TimeoutSeconds = timeout
		if err := check.Attempt(t.Context(), g.Client, &c); want == "" {
			assert.NoError(t, err)
		} else {
			assert.EqualError(t, err, want)
		}
	}
	expect("", Command("sh", "-c", `test "$0" = "it's \$HOME"`, "it's $HOME"), patient)
	expect("exit code 3", Command("sh", "-c", "echo secret; exit 3"), patient)
	expect("exit code 127 (command not found)", Command("no-such-program"), patient)
	for g.Run("cat /root/child 2>/dev/null || :") == "" && !t.Failed() { // A slow guest may not get that far in a second.
		expect("timed out after 1s", Command("sh", "-c", "sleep 600 & echo $! >/root/child; wait"), 1)
	}
	g.Await("test -e /proc/$(cat /root/child) || echo killed", "killed")

	plain, port := serve(t, config, (*httptest.Server).Start)
	_, tlsPort := serve(t, config, (*httptest.Server).StartTLS)
	get := func(path string) v1alpha1.Check {
		return v1alpha1.Check{HTTPGet: &v1alpha1.HTTPGetCheck{Port: port, Path: path, HTTPHeaders: []v1alpha1.HTTPHeader{{Name: "host", Value: "app.test"}}}}
	}
	for path, want := range map[string]string{
		"": "", "/endless": "", "/broken": "HTTP status 503", "/huge": "the port sent no valid HTTP response", "/login": "HTTP status 401",
		"/redirect?/broken": "HTTP status 503", "/redirect?http://APP.test:80/broken": "HTTP status 503", "/redirect?/login": "",
		"/redirect?https://app.test/broken": "", "/redirect?http://app.test:81/broken": "", "/redirect?http://other.test/broken": "",
		"/loop": "more than ten redirects", "/cookie": "",
	} {
		expect(want, get(path), patient)
	}
	expect("timed out after 1s", get("/silent"), 1)
	secure := get("/")
	secure.HTTPGet.Port, secure.HTTPGet.Scheme = tlsPort, "HTTPS"
	expect("", secure, patient)

	socket := v1alpha1.Check{TCPSocket: &v1alpha1.TCPSocketCheck{Port: port}}
	expect("", socket, patient)
	plain.Close()
	expect("the connection was refused", socket, patient)
}

// Command returns a check that runs a program.
func Command(args ...string) v1alpha1.Check {
	return v1alpha1.Check{Exec: &v1alpha1.ExecCheck{Command: args}}
}

// serve starts a web server, and forwards a port of the guest's loopback interface to it.
func serve(t *testing.T, config client.Config, start func(*httptest.Server)) (*httptest.Server, int32) {
	t.Helper()
	hostKey, _, _, _, err := ssh.ParseAuthorizedKey([]byte(config.HostKeys[0]))
	require.NoError(t, err)
	conn, err := ssh.Dial("tcp", config.Endpoint, &ssh.ClientConfig{
		User: "root", Auth: []ssh.AuthMethod{ssh.PublicKeys(config.Signer)}, HostKeyCallback: ssh.FixedHostKey(hostKey),
	})
	require.NoError(t, err)
	listener, err := conn.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server := httptest.NewUnstartedServer(http.HandlerFunc(respond))
	require.NoError(t, server.Listener.Close())
	server.Listener = listener
	start(server)
	t.Cleanup(func() {
		_ = conn.Close() // the guest may have ended
		server.Close()
	})
	return server, int32(listener.Addr().(*net.TCPAddr).Port)
}

func respond(w http.ResponseWriter, r *http.Request) {
	if r.Host != "app.test" {
		w.WriteHeader(http.StatusMisdirectedRequest)
		return
	}
	switch r.URL.Path {
	case "/redirect":
		http.Redirect(w, r, r.URL.RawQuery, http.StatusFound) //nolint:gosec // the test chooses the target
	case "/loop":
		http.Redirect(w, r, "/loop", http.StatusFound)
	case "/cookie":
		if len(r.Cookies()) == 0 {
			w.Header().Set("Set-Cookie", "session=1")
			http.Redirect(w, r, "/cookie", http.StatusFound)
		}
	case "/login":
		w.WriteHeader(http.StatusUnauthorized)
	case "/broken":
		http.Error(w, "secret", http.StatusServiceUnavailable)
	case "/huge":
		w.Header().Set("Padding", strings.Repeat("x", 100<<10))
	case "/endless":
		_, _ = io.WriteString(w, strings.Repeat("x", 16<<10))
		<-r.Context().Done()
	case "/silent":
		<-r.Context().Done()
	}
}
