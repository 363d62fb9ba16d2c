package kubectlinfra

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testport"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// A local guest shares the loopback interface with the test's server.
func TestExposedTCPPortOpens(t *testing.T) {
	t.Parallel()
	p := plugin{testdev.Start(t, testdev.Options{Controller: true, Guests: testguest.Program(t)})}
	service := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(service.Close)
	_, port, _ := net.SplitHostPort(service.Listener.Addr().String())
	other := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(other.Close)
	_, taken, _ := net.SplitHostPort(other.Listener.Addr().String())
	address, err := testport.Free()
	require.NoError(t, err)
	_, listen, _ := net.SplitHostPort(address)
	p.create(t, "git", v1alpha1.Contract{Name: "front", State: v1alpha1.ContractRequested, Replace: v1alpha1.ReplaceOnChange})
	p.create(t, "copy", contracts("front")...)
	p.run(t, "wait", "git", "--for=contract/front=Deployed")
	before := p.get(t, "git").Status.Requests

	open := "expose git " + port + " --tcp --public"
	for command, want := range map[string]string{
		"expose git 22 --tcp": "--tcp requires --public", "expose git 22 --listen 2222": "add --tcp", "expose git --tcp --remove": "no TCP route matches",
		open + " --listen 0": "invalid --listen 0", open + " --host a.example": "a TCP port has no name", open + " --listen 22": "allowed ports 1024-65535",
		open + " --listen 31000": "its guests use the ports 31000-32767", open + " --listen " + taken: "already uses it", open: "local guests share",
	} {
		p.refuses(t, want, command)
	}
	require.Empty(t, p.get(t, "git").Spec.TCPRoutes, "a refused port must not open later")

	p.run(t, "expose", "git", taken, "--tcp", "--public", "--listen", listen) // The next command with --listen corrects it.
	working := p.get(t, "git").Spec.TCPRoutes
	p.refuses(t, "local guests share", "expose git "+listen+" --tcp --public --listen "+listen)
	require.Equal(t, working, p.get(t, "git").Spec.TCPRoutes, "a refused target must not replace a working one")
	p.run(t, "expose", "git", port)
	for _, warnings := range []string{`(?s)the private name git.localhost also leads to.*must not trust that address`, "must not trust.*PerSourcePenalties no"} {
		r := p.do(t.Context(), strings.Fields(open+" --listen "+listen)...)
		require.Equal(t, "tcp://"+address+"\n", r.out, r.err)
		require.Regexp(t, warnings, r.err)
	}
	conn, err := net.Dial("tcp", address)
	require.NoError(t, err)
	defer conn.Close() //nolint:errcheck // it is read to its end
	_, err = io.WriteString(conn, "GET / HTTP/1.0\r\n\r\n")
	require.NoError(t, err)
	answer, err := io.ReadAll(conn)
	require.NoError(t, err)
	require.Contains(t, string(answer), "404 page not found")
	p.refuses(t, "already leads to port "+port+" of git", "expose copy 22 --tcp --public --listen "+listen)

	require.Regexp(t, `(?s)reachable without a link.*tcp://`+address+` +git +`+port+` +Public +0 +<none>`, p.run(t, "expose"))
	p.run(t, "expose", "git", "--remove")
	require.Contains(t, p.run(t, "expose", "-o", "json"), `"listen": `+listen)
	require.Equal(t, before, p.get(t, "git").Status.Requests, "a port replaces no guest")
	require.Contains(t, p.run(t, "expose", "--tcp", "--listen", listen, "--remove"), "git port/"+listen+" removed")
	require.Empty(t, p.get(t, "git").Spec.TCPRoutes)
}
