package kubectlinfra

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// background is a command that runs until the test interrupts it.
type background struct {
	out       testbinary.Buffer
	interrupt func() (code int)
}

func (p plugin) background(t *testing.T, args ...string) *background {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	b, done, code := &background{}, make(chan struct{}), 0
	go func() {
		defer close(done)
		code = Run(ctx, append([]string{"--kubeconfig", p.Kubeconfig}, args...), Streams{Out: &b.out, Err: &b.out})
	}()
	b.interrupt = func() int {
		cancel()
		<-done
		return code
	}
	t.Cleanup(func() { b.interrupt() })
	return b
}

// shows() waits for output that matches a regular expression.
func (b *background) shows(t *testing.T, pattern string) {
	t.Helper()
	testwait.Until(t, "the output "+pattern, func() error {
		if !regexp.MustCompile(pattern).MatchString(b.out.String()) {
			return fmt.Errorf("the output is %q", b.out.String())
		}
		return nil
	})
}

// The test creates a guest, and uses only its name afterwards. The guest must keep its file through
// a power-off, a deletion and an undelete.
func testLastingGuest(t *testing.T, p plugin) {
	out := p.run(t, "create", "dev", "--port", "http=8080", "--memory", "1GiB")
	require.Regexp(t, `^infra.socialweb.computer/dev created\nThe port http is reachable at 127.0.0.1:\d+.\nTo log in, run: kubectl infra ssh dev `, out)
	require.Nil(t, p.get(t, "dev").Spec.Record)
	watch := p.background(t, "list", "dev", "-w")
	watch.shows(t, `^NAME +STATE +HOST +SIZE +ADDRESS +PRICE +TIME LEFT\ndev +Running +bidder.test +memory=1Gi +127.0.0.1:\d+ +free +<none>\n`)

	require.Regexp(t, "^error: .* does not have replace: OnChange", p.do(t.Context(), "resize", "dev", "--memory=2Gi").err)

	args := []string{"a b", "", "it's", `"$HOME"`, "two\nlines", "-n", "--", "*", `\`}
	require.Equal(t, "["+strings.Join(args, "][")+"]", p.run(t, append([]string{"exec", "dev", "--", "printf", "[%s]"}, args...)...))
	require.Contains(t, p.run(t, "exec", "-itt", "dev", "--", "tty"), "/dev/pts/")
	var output strings.Builder
	code := Run(t.Context(), []string{"--kubeconfig", p.Kubeconfig, "exec", "-i", "dev", "--", "sh", "-c", "cat >note; hostname; exit 9"},
		Streams{In: strings.NewReader("kept"), Out: &output, Err: &output})
	require.Equal(t, result{out: "dev\n", code: 9}, result{out: output.String(), code: code})

	p.do(t.Context(), "exec", "dev", "--", "poweroff") // The guest may close the connection first.
	watch.shows(t, `\ndev +Stopped `)
	p.run(t, "start", "dev")
	deleted := p.do(t.Context(), "delete", "dev")
	require.Equal(t, "infra.socialweb.computer/dev deleted\n", deleted.out, deleted.err)
	watch.shows(t, `\ndev +Deleted `)
	require.Equal(t, interrupted, watch.interrupt())

	_, undelete, warned := strings.Cut(deleted.err, "run: kubectl infra ")
	require.True(t, warned, deleted.err)
	require.True(t, strings.HasPrefix(undelete, "undelete dev\n"), undelete)
	require.Equal(t, "infra.socialweb.computer/dev contract/guest undeleted\n", p.run(t, "undelete", "dev"))
	note := filepath.Join(t.TempDir(), "note")
	p.run(t, "scp", "dev:note", note)
	text, err := os.ReadFile(note)
	require.NoError(t, err)
	require.Equal(t, "kept", string(text))

	p.run(t, "create", "brief", "--ttl", "1d", "-q")
	require.Regexp(t, `\nbrief +Running .* 2[34]h\n`, p.run(t, "list"))
	require.Equal(t, "brief\n", p.run(t, "exec", "brief", "--", "hostname"))
	p.run(t, "scp", note, "einf/brief:")
	p.run(t, "delete", "dev", "brief")
}

// No controller runs, so no guest becomes ready. The Infra must outlive a timeout and an interrupt.
func testCreateWithoutController(t *testing.T, p plugin) {
	late := p.do(t.Context(), "create", "late", "--timeout=1s")
	require.Equal(t, 1, late.code)
	require.Regexp(t, `(?s)not ready after 1s.*kubectl infra list -o wide -w late.*kubectl infra delete late`, late.err)
	require.Nil(t, p.get(t, "late").Spec.Contracts[0].VMReadyTimeoutSec)

	waiting := p.background(t, "create", "public", "--public")
	waiting.shows(t, "Waiting for the controller")
	require.Equal(t, interrupted, waiting.interrupt())
	waiting.shows(t, "kubectl infra delete public")
	require.NotNil(t, p.get(t, "public").Spec.Record)

	// With --data, the guest has a script. The owner of this Infra has not yet chosen to publish one.
	plain := &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: "plain"}, Spec: v1alpha1.InfraSpec{Contracts: contracts("a")}}
	_, err := p.Client.SocialwebV1alpha1().Infras().Create(t.Context(), plain, metav1.CreateOptions{})
	require.NoError(t, err)
	p.refuses(t, "add --public", "create plain/db --data=/srv/db --wait=false")
	for _, name := range []string{"plain", "published"} {
		p.run(t, "create", name+"/db", "--data=/srv/db", "--public", "--wait=false")
		spec := p.get(t, name).Spec
		require.Equal(t, new(false), spec.Private, name)
		require.NotNil(t, spec.Record, name)
	}

	p.run(t, "create", "timed", "--ttl=1h", "--wait=false")
	p.fails(t, 1, "error: infra late already exists: choose another name, or first run kubectl infra delete late", "create", "late", "--ttl=1h")
	p.fails(t, 1, "error: ephemeralinfra timed already exists: choose another name, or first run kubectl infra delete timed", "create", "timed")
	require.Equal(t, "infra.socialweb.computer/dry created (server dry run)\n", p.run(t, "create", "dry", "--dry-run=server"))
	require.Contains(t, p.do(t.Context(), "list", "dry").err, "not found")
}

func TestCreatePrintsAManifestWithoutACluster(t *testing.T) {
	const want = `apiVersion: socialweb.computer/v1alpha1
kind: Infra
metadata:
  name: web
spec:
  contracts:
  - name: guest
    onPowerOff: Stop
    ports:
    - name: port-80
      port: 80
    - name: http
      port: 8080
    state: Requested
    vmName: web
  private: true
`
	for _, flag := range []string{"--dry-run", "--dry-run=client", "--dry-run=true"} {
		require.Equal(t, result{out: want}, runOffline(t, "create", flag, "web", "--port", "80", "--port", "http=8080", "-o", "yaml"))
	}
	script := filepath.Join(t.TempDir(), "setup.sh")
	require.NoError(t, os.WriteFile(script, []byte("#!/bin/sh\n"), 0o600))
	public := runOffline(t, "create", "web", "--dry-run", "-o", "json", "--public", "--user-data", script)
	require.Contains(t, public.err, "Warning: with --public, anyone can read the user data")
	var infra v1alpha1.Infra
	require.NoError(t, yaml.UnmarshalStrict([]byte(public.out), &infra))
	require.Equal(t, new(false), infra.Spec.Private)
	require.Equal(t, "#!/bin/sh\n", infra.Spec.Contracts[0].UserData)
	require.NoError(t, os.WriteFile(script, nil, 0o600))
	empty := runOffline(t, "create", "web", "--dry-run", "--user-data", script)
	require.Equal(t, 1, empty.code)
	require.Contains(t, empty.err, `setup.sh" is empty`)
}

func TestDataAcceptsAListOfDirectories(t *testing.T) {
	r := runOffline(t, "create", "web", "--dry-run", "-o", "yaml", "--data", "/srv/a,/srv/b/, /srv/c", "--data", "/opt/a,b")
	require.Empty(t, r.err)
	var infra v1alpha1.Infra
	require.NoError(t, yaml.UnmarshalStrict([]byte(r.out), &infra))
	require.Equal(t, []string{"/srv/a", "/srv/b", "/srv/c", "/opt/a,b"}, infra.Spec.Contracts[0].Data.Paths)
}

func TestCreateRejectsInvalidInput(t *testing.T) {
	for args, want := range map[string]string{
		"":                       "specify a name",
		"My_VM":                  `invalid name "My_VM": use at most 253 lower case letters`,
		"web server":             "a value of --dry-run requires '='",
		"web --port 8080:80":     "the host chooses the public port",
		"web --port 70000":       "use a TCP port from 1 to 65535",
		"web --port 53/udp":      "use a TCP port from 1 to 65535",
		"web --port ssh=22":      "already has a port named ssh",
		"web --port HTTP=80":     "lower case letters",
		"web --port 80,http=80":  "only once",
		"web --ttl 5s":           "invalid --ttl 5s",
		"web -o wide":            "allowed formats are: json,name,yaml",
		"web --dry-run=sometime": `must be "none", "server", or "client"`,
	} {
		r := runOffline(t, strings.Fields("create --dry-run "+args)...)
		assert.Equal(t, 1, r.code, args)
		assert.Contains(t, r.err, want, args)
	}
}
