//go:build e2e

package services

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/provider/container"
)

const projectPassword = "the-project-password"

// projectOverride adapts examples/compose to the registry. The database moves to the volume that its image
// declares, and Miniflux listens only where its mounted configuration says.
const projectOverride = `
services:
  miniflux:
    image: ` + registryHost + `/miniflux:${TAG}
    command: [/usr/bin/miniflux, -config-file, /etc/miniflux.conf]
    volumes: ["./miniflux.conf:/etc/miniflux.conf:ro", "named:/named", "/anonymous", "./data:/data", "./site:/site"]
    environment: {LITERAL: "it's $$HOME $$(touch /root/injected)"}
    depends_on:
      migrate: {condition: service_completed_successfully}
  migrate:
    image: ` + registryHost + `/miniflux:${TAG}
    command: [/usr/bin/miniflux, -migrate]
    environment: {DATABASE_URL: "postgres://miniflux:${PASSWORD}@db/miniflux?sslmode=disable"}
    depends_on:
      db: {condition: service_healthy}
  db:
    image: ` + registryHost + `/postgres
    volumes: !reset []
volumes:
  named:
`

const projectConfig = "LISTEN_ADDR=0.0.0.0:8080\nPOLLING_FREQUENCY=%s\n"

// A project is a directory that `kubectl infra deploy` has deployed.
type project struct {
	*world
	registry *registry
	dir      string
	// plugin is the directory below bin with an earlier plugin, or empty for the current one.
	plugin string
}

func deployProject(t testing.TB) *project {
	p := newProject(t)
	p.create(t)
	return p
}

var minifluxProject = recipe{name: "miniflux", connect: func(_ context.Context, address, password string) (connection, error) {
	return miniflux{address, password}, nil
}}

func newProject(t testing.TB) *project {
	return newProjectIn(t, newWorld(t, minifluxProject, container.Name))
}

func newProjectIn(t testing.TB, w *world) *project {
	p := &project{world: w, registry: startRegistry(t, w), dir: t.TempDir()}
	require.NoError(t, os.CopyFS(p.dir, os.DirFS(filepath.Join(w.Root, "examples", "compose"))))
	p.write(t, "compose.override.yaml", projectOverride)
	p.write(t, "miniflux.conf", fmt.Sprintf(projectConfig, "61"))
	p.write(t, "data/state", "uploaded")
	p.write(t, "site/it's [1].html", "first")
	p.write(t, "auth.json", fmt.Sprintf(`{"auths": {%q: {"auth": %q}}}`, registryHost, base64.StdEncoding.EncodeToString([]byte(registryUser+":"+registryPassword))))
	p.setTag(t, "2")
	return p
}

func (p *project) create(t testing.TB) {
	require.Contains(t, p.deploy(t, "--port=http=80", "--registry-auth=auth.json"), "infra.socialweb.computer/miniflux created\nPort 80 of miniflux: 127.0.2.")
	p.awaitGuest(t)
}

func (p *project) write(t testing.TB, name, content string) {
	require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(p.dir, name)), 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(p.dir, name), []byte(content), 0o644))
}

func (p *project) setTag(t testing.TB, tag string) {
	p.write(t, ".env", "PASSWORD="+projectPassword+"\r\nTAG="+tag+"\r\n")
}

// try runs `kubectl infra deploy` in the project, and returns all its output.
func (p *project) try(t testing.TB, args ...string) (string, error) {
	cmd := p.Command(t.Context(), append([]string{"infra", "deploy", "--timeout=" + machineTimeout.String()}, args...)...)
	if cmd.Dir = p.dir; p.plugin != "" {
		cmd.Path, cmd.Args = filepath.Join(p.Root, "bin", p.plugin, "kubectl-infra"), cmd.Args[slices.Index(cmd.Args, "infra"):]
	}
	output, err := cmd.CombinedOutput()
	t.Logf("%s kubectl infra deploy %s\n%s", time.Now().Format(time.TimeOnly), args, output)
	require.NotContains(t, string(output), projectPassword)
	return string(output), err
}

func (p *project) deploy(t testing.TB, args ...string) string {
	t.Helper()
	output, err := p.try(t, args...)
	require.NoError(t, err)
	return output
}

func (p *project) failToDeploy(t testing.TB, args ...string) string {
	t.Helper()
	output, err := p.try(t, args...)
	require.EqualError(t, err, "exit status 1")
	return output
}

// in runs a script in the container of a service.
func (p *project) in(t testing.TB, service, script string) string {
	t.Helper()
	return p.infra(t, "compose", "exec", "-T", service, "sh", "-ec", script)
}

func (p *project) containers(t testing.TB, services ...string) string {
	return p.infra(t, "compose", append([]string{"ps", "--quiet"}, services...)...)
}

func (p *project) awaitUnhealthy(t testing.TB, message string) {
	eventually(t, "the status shows the failure", func() error {
		if status := p.Do(t, "", "infra", "status"); !strings.Contains(status.Out, "exec miniflux -- infra-compose check") {
			return errors.New(status.Out)
		}
		return nil
	})
	require.Contains(t, p.Do(t, "", "infra", "exec", p.name, "--", "infra-compose", "check").Err, message)
}

func TestCompose(t *testing.T) {
	t.Parallel()
	p := deployProject(t)
	p.client = startClient(t, p.world, projectPassword)
	p.in(t, "miniflux", "for dir in named anonymous data; do echo $dir >/$dir/state; done")
	require.Equal(t, "it's $HOME $(touch /root/injected)", p.in(t, "miniflux", `echo "$LITERAL"`))
	var steps []step
	for _, s := range []struct {
		name      string
		run       func(testing.TB)
		handovers int
	}{
		{"update", p.update, 0}, {"mistyped tag", p.mistypeATag, 0}, {"broken update", p.breakAndRollBack, 1}, {"reboot", p.reboot, 0},
		{"drain", p.drain, 1}, {"abort", p.abortAMove, 2}, {"pull and resize", p.pullAndResize, 1},
	} {
		steps = append(steps, step{s.name, func(_ *world, t testing.TB) {
			s.run(t)
			p.client.awaitWrites(t, p.guest.UID)
			require.Equal(t, "named\nanonymous\ndata", p.in(t, "miniflux", "cat /named/state /anonymous/state /data/state"))
		}, s.handovers})
	}
	p.runSteps(t, steps)

	stored := p.Run(t, "get", "infras,computecontracts", "-o", "yaml") + p.infra(t, "logs") + p.ssh(t, "journalctl --no-pager")
	require.NotContains(t, stored, projectPassword)
	require.NotContains(t, stored, registryPassword)
	p.infra(t, "compose", "stop", "miniflux")
	p.awaitUnhealthy(t, "the service miniflux has stopped")
	p.deploy(t)
	p.client.verify(t, p.guest.UID)
	require.Contains(t, p.Do(t, "", "infra", "delete", p.name).Err, "kubectl delete secret miniflux-compose")
	p.infra(t, "undelete")
	p.ssh(t, "infra-compose check")
	p.awaitGuest(t)
	require.Contains(t, p.deploy(t), "miniflux unchanged")
	p.client.verify(t, p.guest.UID)

	require.Contains(t, p.deploy(t, "copy", "--from=miniflux@latest", "--registry-auth=auth.json"), "it may send the same mail")
	require.Equal(t, "named\nanonymous\n", p.Run(t, "infra", "compose", "copy", "exec", "-T", "miniflux", "cat", "/named/state", "/anonymous/state"))
}

// update changes mounted files. One of them is data, because the service has changed it.
func (p *project) update(t testing.TB) {
	all, db := p.containers(t), p.containers(t, "db")
	require.Contains(t, p.deploy(t), "miniflux unchanged")
	require.Equal(t, all, p.containers(t))

	p.write(t, "miniflux.conf", fmt.Sprintf(projectConfig, "62"))
	p.write(t, "data/state", "changed here too")
	require.NoError(t, os.RemoveAll(filepath.Join(p.dir, "site")))
	p.write(t, "site/new/index.html", "second")
	require.Regexp(t, `nothing was changed: your change of "./data/state" would not be deployed.*--skip-mount`, p.failToDeploy(t))
	require.Regexp(t, `(?s)recreate miniflux: files project/miniflux.conf, project/site\n.*Backed up as .*miniflux updated`, p.deploy(t, "--skip-mount=./data"))
	require.Equal(t, "/site/new second", p.in(t, "miniflux", "echo /site/* $(cat /site/new/index.html)"))
	require.Contains(t, p.in(t, "miniflux", "cat /etc/miniflux.conf"), "=62")
	require.Equal(t, db, p.containers(t, "db"))
	require.Contains(t, p.deploy(t), "miniflux unchanged")

	p.ssh(t, "rm -r /srv/compose/project/site")
	require.Contains(t, p.deploy(t), "miniflux started")
	require.Equal(t, "second", p.in(t, "miniflux", "cat /site/new/index.html"))
}

func (p *project) mistypeATag(t testing.TB) {
	all := p.containers(t)
	p.setTag(t, "22")
	require.Contains(t, p.failToDeploy(t), "nothing was changed: the image of the service migrate cannot be pulled")
	require.Equal(t, all, p.containers(t))
	p.setTag(t, "2")
	require.Contains(t, p.deploy(t), "miniflux unchanged")

	// Neither a crash nor an upgrade of the runner stops a container.
	const started = "docker inspect -f '{{.State.StartedAt}}' $(docker ps -aq)"
	before := p.ssh(t, started)
	p.ssh(t, `systemctl kill -s KILL infra-compose; until infra-compose check; do sleep 1; done
		cd /var/lib/infra-guest/runner; cp infra-guest new; mv new infra-guest
		until [ /proc/$(systemctl show -P MainPID infra-compose)/exe -ef infra-guest ] && infra-compose check; do sleep 1; done`)
	require.Equal(t, before, p.ssh(t, started))

	// A check must not start Docker again through its socket.
	p.ssh(t, `exec 2>&1; (sleep 1; infra-compose check) &
		systemctl stop docker; sleep 3; ! systemctl is-active docker && systemctl start docker`)
}

func (p *project) breakAndRollBack(t testing.TB) {
	old, backup := p.guest.UID, span{begin: time.Now()}
	p.write(t, "miniflux.conf", fmt.Sprintf(projectConfig, "often"))
	require.Regexp(t, `(?s)POLLING_FREQUENCY.*does not work: the service miniflux keeps restarting.*deploy miniflux --rollback`, p.failToDeploy(t))
	backup.end = time.Now()
	require.Contains(t, p.Do(t, "", "infra", "status").Out, "CheckFailed", "the status shows the result when deploy exits")
	p.awaitUnhealthy(t, "the service miniflux")

	offered := regexp.MustCompile(`kubectl infra restore miniflux --from (\w+)`).FindStringSubmatch(p.deploy(t, p.name, "--rollback"))
	require.NotNil(t, offered)
	require.NotContains(t, p.Do(t, "", "infra", "status").Out, "CheckFailed")
	p.write(t, "miniflux.conf", fmt.Sprintf(projectConfig, "62"))
	p.client.verify(t, old)
	p.infra(t, "restore", "--from", offered[1])
	p.awaitGuest(t)
	p.client.discardAfter(old, backup)
}

func (p *project) reboot(t testing.TB) {
	const started = "stat -c %Y /proc/1"
	before := p.ssh(t, started)
	p.infra(t, "restart")
	p.ssh(t, "infra-compose check")
	require.NotEqual(t, before, p.ssh(t, started))
}

func (p *project) drain(t testing.TB) {
	pinned := p.ssh(t, "grep -o '/postgres@.*' /srv/compose/.state/active/pins")
	p.registry.pushPostgreSQL(t, "second")
	p.registry.send(t, http.MethodDelete, "/v2"+strings.Replace(pinned, "@", "/manifests/", 1), "", nil)
	old := p.guest.UID
	current, _ := p.placement()
	current.Run(t, "infra", "host", "drain", "--after=1h", "--reason=New disks")
	p.client.await(t, func(w write) bool { return w.guest != old })
	p.awaitGuest(t)
	require.Equal(t, "first", p.in(t, "db", "echo $BUILD"))
	require.Contains(t, p.deploy(t), "there are newer images for "+registryHost+"/postgres:latest")
	current.Run(t, "infra", "host", "drain", "--cancel")
}

func (p *project) pullAndResize(t testing.TB) {
	for _, h := range p.hosts {
		h.offer(t, `"capacity": {"guests": 1}`)
	}
	current, _ := p.placement()
	stuck := p.Command(t.Context(), "infra", "deploy", "--pull", "--memory=1536Mi", "--bidder="+current.Account.DID)
	stuck.Dir = p.dir
	require.NoError(t, stuck.Start())
	eventually(t, "the move waits for room", func() error {
		if p.Get("infra/miniflux", ".status.replacements[0].uid") == "" {
			return errors.New("no move has begun")
		}
		return nil
	})
	require.NoError(t, stuck.Process.Signal(os.Interrupt))
	require.Error(t, stuck.Wait())
	p.deploy(t, "--stop-first")
	p.awaitGuest(t)
	require.Equal(t, "second", p.in(t, "db", "echo $BUILD"))
	require.Equal(t, "1536Mi", p.guest.Spec.Resources.Memory.String())
	require.Contains(t, p.deploy(t), "miniflux unchanged")
}

// miniflux stores each row as a category.
type miniflux struct{ address, password string }

func (m miniflux) call(ctx context.Context, method, body string, result any) error {
	request, err := http.NewRequestWithContext(ctx, method, "http://"+m.address+"/v1/categories", strings.NewReader(body))
	if err != nil {
		return err
	}
	request.SetBasicAuth("admin", m.password)
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close() //nolint:errcheck // the body is only read
	if response.StatusCode >= http.StatusMultipleChoices {
		return errors.New(response.Status)
	}
	return json.NewDecoder(response.Body).Decode(result)
}

func (m miniflux) insert(ctx context.Context, row int) error {
	return m.call(ctx, http.MethodPost, fmt.Sprintf(`{"title": "%d"}`, row), &struct{}{})
}

func (m miniflux) read(ctx context.Context) (rows []int, _ int, err error) {
	var categories []struct{ Title string }
	err = m.call(ctx, http.MethodGet, "", &categories)
	for _, c := range categories {
		if row, err := strconv.Atoi(c.Title); err == nil {
			rows = append(rows, row)
		}
	}
	return rows, 0, err
}

func (miniflux) close() {}
