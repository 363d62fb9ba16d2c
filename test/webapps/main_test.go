//go:build e2e

// Package webapps uses unmodified web applications in a local guest, through private routes, with and without Caddy.
// The routes have real domain names, because browsers and applications make exceptions for localhost.
package webapps

import (
	"fmt"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
	"socialweb.computer/infra-apiserver/internal/testutil/testbrowser"
	"socialweb.computer/infra-apiserver/internal/testutil/testcaddy"
	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testhttps"
	"socialweb.computer/infra-apiserver/internal/testutil/testport"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

func TestMain(m *testing.M) {
	testbinary.CaptureLog(&testbinary.Buffer{}, "0")
	testdev.Main(m)
}

func TestApplications(t *testing.T) {
	e := env{T: t}
	e.dev = testdev.Start(t, testdev.Options{Controller: true, Guests: e.path("bin/infra-guest")})
	e.infra("create", "web")
	e.install(e.path(".cache/webapps"), e.path("test/webapps/node_modules"))
	web, err := e.dev.Client.SocialwebV1alpha1().Infras().Get(t.Context(), "web", metav1.GetOptions{})
	require.NoError(t, err)
	caddy := testcaddy.Start(t, strings.Replace(web.Status.GatewayURL, "http://*.localhost", "127.0.0.1", 1))
	direct := testhttps.Start(t, e.dev.Config)
	for name, test := range map[string]func(env){
		"code-server": testCodeServer, "jupyterlab": testJupyterLab, "vite": testVite, "git": testGit, "service-worker": testServiceWorker,
		"slow-service-worker": testSlowServiceWorker, "revoked-link": testRevokedLinkBehindServiceWorker, "event-streams": testEventStreams,
	} {
		for way, front := range map[string]front{"caddy": {port: caddy.Port, caFile: caddy.CAFile}, "direct": {direct.Port, direct.CAFile, direct}} {
			t.Run(name+"/"+way, func(t *testing.T) {
				address, err := testport.Free() // A local guest shares this machine's ports.
				require.NoError(t, err)
				test(env{T: t, dev: e.dev, front: front, host: name + "-" + way + ".example.net", port: strings.TrimPrefix(address, "127.0.0.1:")})
			})
		}
	}
}

// front is the server that has the certificates. It is Caddy if direct is nil.
type front struct {
	port, caFile string
	direct       *testhttps.Gateway
}

// env has a dev server with the guest "web", and the host and port of one application.
type env struct {
	*testing.T
	dev        *testdev.Dev
	front      front
	host, port string
}

// path returns the absolute path of a file that the Makefile provides.
func (e env) path(name string) string {
	path, err := filepath.Abs(filepath.Join("..", "..", name))
	require.NoError(e, err)
	path, err = filepath.EvalSymlinks(path)
	require.NoError(e, err, "run make e2e-webapps")
	return path
}

func (e env) command(program string, args ...string) *exec.Cmd {
	cmd := exec.Command(program, args...)
	cmd.Env = []string{"KUBECONFIG=" + e.dev.Kubeconfig, "HOME=" + e.TempDir(), "PATH=" + e.path("bin") + ":" + os.Getenv("PATH")}
	return cmd
}

func (e env) output(cmd *exec.Cmd) string {
	e.Helper()
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	require.NoError(e, err, "%s: %s", cmd, &stderr)
	return strings.TrimSpace(string(out))
}

func (e env) infra(args ...string) string {
	e.Helper()
	return e.output(e.command(e.path("bin/kubectl-infra"), args...))
}

// install copies directories to the same paths in the guest, because conda's programs cannot be moved.
func (e env) install(dirs ...string) {
	const script = `tar -c "$@" | kubectl-infra ssh web -- tar -x --no-same-owner -C /`
	e.output(e.command("bash", append([]string{"-o", "pipefail", "-c", script, "install"}, dirs...)...))
}

// inGuest runs a script in the application's directory.
func (e env) inGuest(script string) string {
	e.Helper()
	cmd := e.command(e.path("bin/kubectl-infra"), "ssh", "web", "--", "sh", "-e")
	cmd.Stdin = strings.NewReader(fmt.Sprintf("PATH=%q:$PATH; mkdir -p %s; cd %[2]s\n%s\n", e.path(".cache/webapps/bin"), e.host, script))
	return e.output(cmd)
}

// serve runs a server in the guest until the test ends, and waits until the server listens.
func (e env) serve(command string) {
	pid := e.inGuest("setsid " + command + " </dev/null >../server.log 2>&1 & echo $!")
	e.Cleanup(func() { e.Log(e.inGuest("tail -n 30 ../server.log; kill -TERM -" + pid + " || true")) })
	testwait.Until(e, "the application", func() error {
		conn, err := net.Dial("tcp", "127.0.0.1:"+e.port)
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

// link runs a command of the plugin, and adds the front's port to the URL that it prints.
func (e env) link(args ...string) *url.URL {
	link, err := url.Parse(e.infra(args...))
	require.NoError(e, err)
	link.Host = net.JoinHostPort(e.host, e.front.port)
	if e.front.direct != nil {
		e.front.direct.Await(e, e.host)
	}
	return link
}

func (e env) expose(flags ...string) *url.URL {
	return e.link(append([]string{"expose", "web", e.port, "--host", e.host}, flags...)...)
}

// browse opens a link in a browser that resolves the application's name to the loopback address.
func (e env) browse(link *url.URL) *testbrowser.Page {
	page := testbrowser.Start(e.T, testbrowser.Options{Local: e.host, ThirdParty: true})
	page.Open(link.String())
	require.Equal(e, "h2", testbrowser.Eval[string](page, "performance.getEntriesByType('navigation')[0].nextHopProtocol"))
	return page
}
