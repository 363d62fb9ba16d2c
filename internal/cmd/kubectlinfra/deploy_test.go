package kubectlinfra

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// awaitProcessOffering waits until the plugin can read that the host offers only processes. Until then, deploy does not refuse that host.
func (p plugin) awaitProcessOffering(t *testing.T) {
	t.Helper()
	testwait.Until(t, "the offering of local guests", func() error {
		if r := p.do(t.Context(), "offers"); !strings.Contains(r.out, "process") {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
}

// test/services runs projects. This test covers what needs no Docker.
func TestDeployWithoutAGuest(t *testing.T) {
	t.Parallel()
	p := plugin{testdev.Start(t, testdev.Options{Controller: true, Guests: testguest.Program(t)})}
	k, file := p.Kubectl(t), filepath.Join(t.TempDir(), "compose.yaml")
	deploy := "deploy -f " + file
	write := func(services string) {
		require.NoError(t, os.WriteFile(file, []byte("{name: blog, services: {"+services+"}}"), 0o600))
	}

	write("web: {build: .}")
	p.refuses(t, "correct build.dockerfile", deploy)
	write(`web: {image: nginx, environment: {KEY: the-password}, volumes: ["/srv/old:/a"]}`)
	p.awaitProcessOffering(t)
	p.refuses(t, "--guests=container", deploy)
	p.refuses(t, "there is no project blog", "deploy blog --rollback")
	p.refuses(t, `--skip-mount "./data"`, deploy+" --skip-mount ./data")
	p.refuses(t, "--guests=container", deploy+" --dry-run=server")
	p.refuses(t, "no service publishes the public port 80", deploy+" --port=80")
	require.Contains(t, p.do(t.Context(), strings.Fields(deploy+" --dry-run -o yaml")...).err, "cannot run Docker")
	require.Empty(t, k.Run(t, "get", "infras,secrets", "-o", "name"))

	apply := func(flags string) *v1alpha1.Infra {
		r := p.do(t.Context(), strings.Fields(deploy+" --dry-run -o yaml "+flags)...)
		require.Zero(t, r.code, r.err)
		require.Contains(t, r.out, `infra.socialweb.computer/credentials: "true"`)
		k.RunIn(t, r.out, "apply", "-f", "-")
		return p.get(t, "blog")
	}
	first := apply("--memory 2Gi --storage 40Gi")
	require.Equal(t, "80Gi", first.Spec.Contracts[0].Data.MaxSize.String())
	require.NotContains(t, fmt.Sprintf("%+v", first), "the-password")
	require.Equal(t, v1alpha1.SecretReference{Namespace: "default", Name: "blog-compose"}, first.Spec.Secrets[0].SecretRef)
	require.Contains(t, p.do(t.Context(), strings.Fields(deploy+" --dry-run")...).out, "blog unchanged (dry run)")

	write("web: {image: nginx, pull_policy: always}")
	apply("")
	require.Contains(t, p.do(t.Context(), strings.Fields(deploy+" --dry-run")...).out, "blog updated (dry run)", "the tag may have moved")

	env := filepath.Join(filepath.Dir(file), ".env")
	require.NoError(t, os.WriteFile(env, []byte("KEY=value"), 0o600))
	write(`web: {image: nginx, environment: {KEY: "${KEY}"}}`)
	apply("")
	require.NoError(t, os.Remove(env))
	for _, flag := range []string{"", " --yes", " --dry-run -o yaml", " --accept=lost-variable=OTHER"} {
		p.refuses(t, "add --accept 'lost-variable=KEY'", deploy+flag)
	}
	apply("--accept=lost-variable=KEY")

	write(`web: {image: nginx, volumes: ["/srv/new:/a"]}`)
	p.change(t, "blog", func(o *v1alpha1.Infra) {
		o.Spec.Routes = []v1alpha1.Route{{Host: "blog.localhost", Contract: "guest", Port: 80}}
	})
	require.Contains(t, p.do(t.Context(), strings.Fields(deploy+" --dry-run")...).err, "blog.localhost leads to port 80, which no service publishes")
	second := apply("--cpu 2 --storage 60Gi").Spec.Contracts[0]
	require.Equal(t, "120Gi", second.Data.MaxSize.String())
	require.Equal(t, "7Gi", apply("--max-backup-size 7Gi").Spec.Contracts[0].Data.MaxSize.String())
	require.Equal(t, []string{"/srv/compose", "/var/lib/docker/volumes", "/srv/old", "/srv/new"}, second.Data.Paths)
	require.Equal(t, "2 2Gi", second.Resources.CPU.String()+" "+second.Resources.Memory.String())
	p.refuses(t, "--from applies only to a new project", deploy+" --from blog@latest")

	dir := filepath.Dir(file)
	require.NoError(t, exec.Command("git", "init", "--quiet", dir).Run())
	require.NoError(t, os.Mkdir(dir+"/conf", 0o700))
	for _, name := range []string{".gitignore", "conf/site", "conf/site.key"} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte("*.key\n"), 0o600))
	}
	write(`web: {image: nginx, volumes: ["./conf:/conf"]}`)
	apply("")
	require.NoError(t, os.Remove(dir+"/conf/site.key"))
	p.refuses(t, `that Git ignores: "site.key"`, deploy)
	p.refuses(t, `that Git ignores: "site.key"`, deploy+" --dry-run=server")

	write(`web: {image: nginx, volumes: ["db:/db"]}}, volumes: {db: {external: true}`)
	p.refuses(t, "add --import 'db=SOURCE'", deploy+" new --dry-run")

	write(`web: {image: nginx, volumes: ["/srv/new:/a"]}`)
	apply("--import /srv/new=" + filepath.Dir(file))
	p.refuses(t, "blog cannot start empty", "restore blog --from none")
	p.change(t, "blog", func(o *v1alpha1.Infra) { o.Spec.Contracts[0].Data.Exclude = []string{"/srv/new/*.log"} })
	p.refuses(t, `data.exclude has "/srv/new/*.log"`, deploy+" --replace-data /srv/new --import /srv/new="+filepath.Dir(file))

	p.change(t, "blog", func(o *v1alpha1.Infra) { o.Spec.Contracts[0].PowerState = v1alpha1.PowerStopped })
	write("web: {image: caddy}")
	version := k.Run(t, "get", "secret/blog-compose", "-o", "jsonpath={.metadata.resourceVersion}")
	p.refuses(t, "nothing was changed: blog is stopped", deploy)
	skipped := p.do(t.Context(), "deploy", "blog", "--unattended")
	require.Zero(t, skipped.code, skipped.err)
	require.Contains(t, skipped.out, "blog skipped")
	require.Contains(t, p.do(t.Context(), "deploy", "blog", "--unattended", "--memory=1Gi").err, "cannot be combined with --memory")
	p.refuses(t, "the project shop has not been deployed", "deploy shop --unattended")
	require.Contains(t, p.do(t.Context(), "deploy", "blog", "--resume").out, "blog skipped")
	require.Equal(t, 1, p.do(t.Context(), "deploy", "shop", "--resume").code)
	require.Contains(t, p.do(t.Context(), "deploy", "blog", "--resume", "--pull").err, "cannot be combined with --pull")
	require.Contains(t, p.do(t.Context(), "deploy", "blog", "--unattended", "--timeout=5m", "--rollback-on-failure").err, "a slow start and its watch can take 17m0s")
	require.Empty(t, p.do(t.Context(), "deploy", "blog", "--unattended", "--timeout=5m", "--rollback-on-failure=2m").err)
	require.Contains(t, p.do(t.Context(), "deploy", "blog", "--rollback-on-failure", "30m").err, "--rollback-on-failure=5m")
	write("other: {image: caddy}")
	for _, flag := range []string{"", " blog --yes", " blog --pull"} {
		p.refuses(t, "add --accept 'other-project=blog'", deploy+flag)
	}
	p.refuses(t, "blog is stopped", deploy+" --accept=other-project=blog")
	require.Equal(t, version, k.Run(t, "get", "secret/blog-compose", "-o", "jsonpath={.metadata.resourceVersion}"))

	p.create(t, "plain", contracts("a")...)
	p.refuses(t, "infra plain exists, but is not a Compose project", deploy+" plain")
	k.Run(t, "create", "secret", "generic", "taken-compose")
	p.refuses(t, "the Secret default/taken-compose exists", deploy+" taken")
}

func TestComposeGuardsTheCommandsThatDifferInAGuest(t *testing.T) {
	t.Parallel()
	const warning = "^Warning: .*backup blog\n<nil>$"
	for command, want := range map[string]string{
		"down -v": warning, "--profile all down --volumes": warning, "down -vt 1": warning, "down --volume": warning, "down -vh=false": warning,
		"cp db:/dump .": "^cp would use the files of the guest", "up -dV": "^--renew-anon-volumes would have no effect",
		"down --remove-orphans": "^<nil>$", "exec db cp -v a b": "^<nil>$", "cp db:/dump -": "^<nil>$", "cp --help": "^<nil>$",
		"down --volumes=0": "^<nil>$", "down -v=false": "^<nil>$",
	} {
		var messages strings.Builder
		err := Streams{Err: &messages}.guardCompose(t.Context(), "blog", strings.Fields(command))
		require.Regexp(t, want, messages.String()+fmt.Sprint(err), command)
	}
}

func TestResumeAsksForARetryWhileTheServerIsDown(t *testing.T) {
	t.Parallel()
	starting := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	defer starting.Close()
	exitCode := func(flag string) int {
		args := []string{"--kubeconfig", os.DevNull, "--server", starting.URL, "deploy", "blog", flag}
		return Run(t.Context(), args, Streams{Out: io.Discard, Err: t.Output(), Clock: clock.RealClock{}})
	}
	require.Equal(t, 75, exitCode("--resume"))
	require.Equal(t, 1, exitCode("--unattended"))
}

func TestDeployChecksTheDataBeforeItCreatesAGuest(t *testing.T) {
	t.Parallel()
	down := httptest.NewServer(nil)
	down.Close()
	dir := t.TempDir()
	project := `{name: blog, volumes: {db: {}}, services: {web: {image: nginx, volumes: ["db:/db", "./dump.sql:/dump.sql"]}}}`
	require.NoError(t, os.WriteFile(dir+"/compose.yaml", []byte(project), 0o600))
	require.NoError(t, os.WriteFile(dir+"/dump.sql", nil, 0o600))
	require.NoError(t, os.Truncate(dir+"/dump.sql", 20<<30))
	require.NoError(t, os.Mkdir(dir+"/db", 0o700))
	require.NoError(t, os.WriteFile(dir+"/db/rows", bytes.Repeat([]byte("row"), 1<<20), 0o600))
	for flags, want := range map[string]string{
		"":                                       "blog created",
		"--storage=2Gi":                          "on a disk of 2Gi: add --storage 5Gi",
		"--max-backup-size=1Mi --import=db=DIR":  "add --max-backup-size ",
		"--storage=40Gi -o yaml --import=db=DIR": "does not contain the files of the volume db, ./dump.sql",
		"--replace-data=db":                      "the volume db has no source: add --import 'db=SOURCE'",
		"--replace-data=dump.sql --skip-backup":  "cannot be combined with --skip-backup",
		"--replace-data=dump.sql --rollback":     "--rollback cannot be combined with --replace-data",
		"--replace-data=data":                    "no service mounts such a volume or path",
		"--import-dir=db=db":                     "requires --import db=SOURCE",
		"--import=db=DIR --import-dir=db=../db":  "where DIRECTORY is inside the source",
		"--import=db=DIR --import-dir=data=db":   `no --import names "data"`,
		"--import=db=DIR --import-dir=db=db":     "data needs 3Mi",
		"--skip-mount=dump.sql":                  "names a file, which a new guest lacks",
		"--import=db":                            "use VOLUME=SOURCE",
		"--import=data=DIR":                      `no service mounts a named volume "data"`,
		"--import=db=DIR --import=db=-":          "specify only one",
		"--import=db=DIR/missing":                "check the path",
		"--import=db=DIR/compose.yaml":           "it is not a tar archive",
		"--import=db=-":                          "it is empty",
		"--accept=everything":                    "use lost-variable=VARIABLE",
		"--pull --from=blog@latest":              "--pull cannot be combined with --from",
	} {
		var messages strings.Builder
		args := []string{"--kubeconfig", os.DevNull, "--server", down.URL, "deploy", "--dry-run", "-f", dir + "/compose.yaml"}
		args = append(args, strings.Fields(strings.ReplaceAll(flags, "DIR", dir))...)
		Run(t.Context(), args, Streams{In: strings.NewReader(""), Out: &messages, Err: &messages, Clock: clock.RealClock{}})
		require.Contains(t, messages.String(), want, flags)
	}
}

func TestDryRunReadsAnImportFromAPipe(t *testing.T) {
	t.Parallel()
	down := httptest.NewServer(nil)
	down.Close()
	file := filepath.Join(t.TempDir(), "compose.yaml")
	require.NoError(t, os.WriteFile(file, []byte(`{name: blog, volumes: {db: {}}, services: {web: {image: nginx, volumes: ["db:/db"]}}}`), 0o600))
	var archive bytes.Buffer
	entries := tar.NewWriter(&archive)
	require.NoError(t, errors.Join(entries.WriteHeader(&tar.Header{Name: strings.Repeat("d/", 600) + "file"}), entries.Close()))
	var messages strings.Builder
	args := []string{"--kubeconfig", os.DevNull, "--server", down.URL, "deploy", "--dry-run", "-f", file, "--import=db=-"}
	require.Equal(t, 1, Run(t.Context(), args, Streams{In: &archive, Out: &messages, Err: &messages, Clock: clock.RealClock{}}))
	require.Contains(t, messages.String(), "levels of directories, which no backup holds")
}
