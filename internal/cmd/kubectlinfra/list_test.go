package kubectlinfra

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// The test creates deployments of both kinds. Two share a name, and one is named like a type. Each
// name that `list` shows must select its own contract in the other commands.
func testGuestNames(t *testing.T, p plugin) {
	p.create(t, "twin", contracts("lasting")...)
	p.create(t, "inf", contracts("a", "b")...)
	for name, list := range map[string][]v1alpha1.Contract{"twin": contracts("brief"), "solo": contracts("only"), "pair": contracts("a", "b")} {
		job := &v1alpha1.EphemeralInfra{ObjectMeta: metav1.ObjectMeta{Name: name}}
		job.Spec.Contracts = list
		_, err := p.Client.SocialwebV1alpha1().EphemeralInfras().Create(t.Context(), job, metav1.CreateOptions{})
		require.NoError(t, err)
	}
	names := strings.Fields(p.run(t, "list", "-o", "name", "twin", "einf/twin", "solo", "pair", "inf"))
	require.Equal(t, []string{"inf/inf/a", "inf/inf/b", "pair/a", "pair/b", "solo", "twin", "einf/twin"}, names)
	const job = "ephemeralinfra"
	for i, want := range [][3]string{
		{"infra", "inf", "a"}, {"infra", "inf", "b"}, {job, "pair", "a"}, {job, "pair", "b"}, {job, "solo", "only"}, {"infra", "twin", "lasting"}, {job, "twin", "brief"},
	} {
		name, object := names[i], want[0]+".socialweb.computer/"+want[1]
		for _, verb := range []string{"start", "stop", "restart", "request", "release", "stage"} {
			assert.Regexp(t, "^"+object+" contract/"+want[2]+" [^\n]*\n$", p.run(t, verb, name, "--dry-run=client"))
		}
		for _, args := range [][]string{{"ssh", name}, {"sftp", name}, {"logs", name}, {"exec", name, "--", "true"}, {"scp", name + ":a", "."}} {
			assert.Contains(t, p.do(t.Context(), args...).err, "contract "+want[2]+" of "+want[0]+" "+want[1]+" is not requested", args)
		}
		assert.Contains(t, strings.ToLower(p.run(t, "tree", name)), "\n"+want[0]+"/"+want[1])
		assert.Contains(t, p.run(t, "record", name), want[1])
		assert.Contains(t, p.do(t.Context(), "wait", name, "--for=delete", "--timeout=0").err, "condition not met for "+want[0]+"s/"+want[1])
		assert.Regexp(t, "^"+object+" ", p.run(t, "delete", name, "--dry-run"))
		assert.Equal(t, want[2], p.run(t, "list", name, "-o", "jsonpath={.items[*].contract}"))
	}
	assert.Contains(t, p.do(t.Context(), "undelete", "pair/a").err, "no kept disk matches einf/pair a")
	p.refuses(t, "nothing was changed: contract a of ephemeralinfra pair has no guest", "restart pair/a")
	jobs := strings.Fields(p.run(t, "list", "--ephemeral", "-o", "name"))
	assert.Subset(t, jobs, []string{"solo", "einf/twin"})
	assert.NotContains(t, jobs, "twin")
	assert.Subset(t, p.completions(t, "ssh", ""), []string{"solo", "twin", "einf/twin"})
	assert.Subset(t, p.completions(t, "delete", "pair/"), []string{"pair/a", "pair/b"})
	assert.Contains(t, p.run(t, "list", "solo", "-o", "yaml"), "  state: Staged\n")
	assert.Equal(t, "solo", p.run(t, "list", "solo", "-o", "go-template={{range .items}}{{.name}}{{end}}"))
	assert.Regexp(t, `^solo +Staged .* EphemeralInfra `, p.run(t, "list", "solo", "-o", "wide", "--no-headers"))

	// The second deletion finds only the EphemeralInfra, and must keep it.
	assert.Equal(t, "infra.socialweb.computer/twin deleted\n", p.run(t, "delete", "twin", "--ignore-not-found"))
	p.fails(t, 1, "error: nothing was deleted, because --ignore-not-found requires the type of ephemeralinfra twin: specify einf/twin",
		"delete", "twin", "--ignore-not-found")
	assert.Equal(t, "ephemeralinfra.socialweb.computer/twin deleted\n", p.run(t, "delete", "einf/twin", "--ignore-not-found"))
}

// emptyKubeconfig returns the flag that keeps a command from reading the user's kubeconfig.
func emptyKubeconfig(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "kubeconfig")
	require.NoError(t, os.WriteFile(path, nil, 0o600))
	return "--kubeconfig=" + path
}

func TestCommandsNameTheRemedyWithoutAService(t *testing.T) {
	t.Setenv("KUBERNETES_SERVICE_HOST", "")
	other, stopped := httptest.NewServer(http.NotFoundHandler()), httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(other.Close)
	stopped.Close()
	for flag, want := range map[string]string{
		"--server=":               `(?s)no kubeconfig.*standalone kubeconfig.*make run`,
		"--server=" + other.URL:   `(?s)does not serve this API.*standalone kubeconfig.*make run`,
		"--server=" + stopped.URL: `(?s)the service is not running.*systemctl start infra-apiserver.*make run`,
	} {
		for _, command := range []string{"list", "create a", "ssh a", "delete a --ignore-not-found", "wait a --for=delete", "stop a/b", "run"} {
			r := runOffline(t, append(strings.Fields(command), emptyKubeconfig(t), flag)...)
			assert.Equal(t, 1, r.code, command)
			assert.Regexp(t, want, r.err, command)
		}
	}
}

// The server fails every request for Infras. A command must retry only once, and must not look for
// an EphemeralInfra with the same name.
func TestOutageNeverSelectsTheOtherKind(t *testing.T) {
	t.Parallel()
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		assert.Contains(t, r.URL.Path, "/infras")
		requests.Add(1)
		w.Header().Set("Retry-After", "0")
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	t.Cleanup(server.Close)
	for _, command := range []string{"list", "ssh a", "exec a -- true", "delete a", "create a"} {
		r := runOffline(t, append([]string{emptyKubeconfig(t), "--server", server.URL}, strings.Fields(command)...)...)
		assert.Equal(t, 1, r.code, command)
		assert.Contains(t, r.err, "ServiceUnavailable", command)
		assert.EqualValues(t, 2, requests.Swap(0), command)
	}
}

func TestListIsEmptyOnlyWhileThePDSAnswers(t *testing.T) {
	t.Parallel()
	pds := testpds.StartDev(t, testpds.Options{Accounts: []string{"alice"}})
	p := plugin{testdev.Start(t, testdev.Options{PDS: pds})}
	require.Equal(t, result{err: "No guests found. To create one, run: kubectl infra create NAME\n"}, p.do(t.Context(), "list"))
	require.JSONEq(t, `{"items": []}`, p.run(t, "list", "-o", "json"))
	pds.Stop()
	r := p.do(t.Context(), "list")
	require.Equal(t, 1, r.code)
	require.Empty(t, r.out)
	require.Contains(t, r.err, "PDS unavailable")
	require.Contains(t, p.do(t.Context(), "ssh", "dev").err, "PDS unavailable")
}

func TestListAndLoginUseTheCacheDuringAPDSOutage(t *testing.T) {
	t.Parallel()
	pds := testpds.StartDev(t, testpds.Options{Accounts: []string{"alice"}})
	p := plugin{testdev.Start(t, testdev.Options{PDS: pds, Controller: true, Guests: testguest.Program(t)})}
	p.run(t, "create", "web", "--public")
	p.run(t, "create", "brief", "--ttl=1h", "--public")
	pds.Stop()
	for command, want := range map[string]string{
		"list": `\nweb +Running `, "ssh web -- hostname": "^web\n$", "exec brief -- hostname": "^brief\n$", "scp einf/brief:/etc/passwd " + t.TempDir(): "^$",
	} {
		r := p.do(t.Context(), strings.Fields(command)...)
		assert.Zero(t, r.code, r.err)
		assert.Regexp(t, want, r.out, command)
		assert.Regexp(t, "Warning: using the API server's cache.*PDS unavailable", r.err, command)
	}
}

func TestWideListKeepsTheEndOfALongMessage(t *testing.T) {
	p := &guestPrinter{listOptions: &listOptions{Streams: Streams{Clock: clock.RealClock{}}, output: "wide"}}
	message := strings.Repeat("booting; ", 100) + "Kernel panic"
	require.Contains(t, p.cells(&client.GuestSummary{Message: message}), message)
}
