//go:build e2e

package services

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/provider/container"
	"socialweb.computer/infra-apiserver/internal/testutil/testinstallation"
	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
	"socialweb.computer/infra-apiserver/internal/testutil/testport"
	"socialweb.computer/infra-apiserver/internal/testutil/testrestic"
	"socialweb.computer/infra-apiserver/internal/testutil/tests3"
	"socialweb.computer/infra-apiserver/test/bench/measure"
)

const projectHost = "feeds.example.net"

// An ownMachine runs `infra-apiserver standalone`, and rents containers from itself.
type ownMachine struct {
	*world
	self    *host
	gateway string
	// setup is the output of that command.
	setup string
}

// newOwnMachine sets up the first account of a PDS with the programs in a directory below bin.
func newOwnMachine(t testing.TB, pds *testpds.Server, programs string, flags ...string) *ownMachine {
	i := testinstallation.New(t, pds, pds.Accounts[0])
	m := &ownMachine{world: &world{Installation: i, recipe: minifluxProject}, self: &host{Installation: i, guests: i.DataDir()}}
	t.Cleanup(func() { m.self.cutPower(t) })
	api, err := testport.Free()
	require.NoError(t, err)
	m.gateway, err = testport.Free()
	require.NoError(t, err)
	_, port, _ := net.SplitHostPort(api)
	firstPort := 12000 + 100*lastHost.Add(1)
	program, config := filepath.Join(programs, "infra-apiserver"), filepath.Join(i.Dir, "standalone.yaml")
	setup := exec.CommandContext(t.Context(), filepath.Join(i.Root, "bin", program), append([]string{
		"standalone", "--config", config, "setup", i.Account.DID, "--offer-to", i.Account.DID, "--request-from", i.Account.DID,
		"--provider=container", "--image", filepath.Join(i.Root, "bin", "machine", "services-installed.qcow2"), fmt.Sprintf("--ports=%d-%d", firstPort, firstPort+99),
		"--data-dir", i.DataDir(), "--port", port, "--plc-url", pds.PLCURL, "--allow-private-addresses", "--password-file", i.WriteFile("password", i.Account.Password),
	}, flags...)...)
	setup.Env = append((&tests3.Server{}).Env(), i.PathVariable(), "HOME="+i.Dir)
	output, err := setup.CombinedOutput()
	require.NoError(t, err, "%s", output)
	m.setup = string(output)
	settings := fmt.Sprintf("disablePublicJetstream: true\ngateway: {listen: %q}\n", m.gateway)
	i.Shell(fmt.Sprintf("printf '%s' >>%s", settings, config))
	i.Shell(`sed -i -E "s/storage: [0-9]+Gi/storage: 100Gi/" ` + config) // The default depends on the space that other tests leave free.
	i.AwaitReady(i.Spawn(program, "standalone", "--config", config))
	m.connectAPI(t)
	return m
}

// plugin runs a command that can take longer than Run allows.
func (m *ownMachine) plugin(t testing.TB, args ...string) string {
	t.Helper()
	output, err := m.Command(t.Context(), append([]string{"infra"}, args...)...).CombinedOutput()
	t.Logf("%s kubectl infra %s\n%s", time.Now().Format(time.TimeOnly), args, output)
	require.NoError(t, err)
	return string(output)
}

// die kills the machine's processes, and deletes its data directory.
func (m *ownMachine) die(t testing.TB) {
	m.self.cutPower(t)
	require.NoError(t, os.RemoveAll(m.DataDir()))
}

func (m *ownMachine) saveKey(t testing.TB) string {
	return m.WriteFile("recovery.key", m.Run(t, "infra", "recovery-key", "export"))
}

func TestRecover(t *testing.T) {
	t.Parallel()
	bucket := tests3.Start(t)
	t.Run("from a bucket", func(t *testing.T) { loseAndRecover(t, "", bucket.URL()) })
	t.Run("from the directory of 12f41927", func(t *testing.T) { loseAndRecover(t, "released", filepath.Join(t.TempDir(), "backups")) })
}

func loseAndRecover(t *testing.T, programs, storage string) {
	pds := testpds.StartDev(t, testpds.Options{Accounts: []string{"alice", "bob"}})
	friend := startHost(t, testinstallation.New(t, pds, pds.Accounts[1]), pds.Accounts[0].DID, container.Name)
	released, flags := programs != "", []string{"--request-from", friend.Account.DID}
	withStorage := append(slices.Clone(flags), "--backups", storage)
	if !released {
		flags = withStorage
	}
	old := newOwnMachine(t, pds, programs, flags...)
	old.publicImages = released // A backup of that release has no credentials.
	p := newProjectIn(t, old.world)
	p.plugin = programs
	p.deploy(t, "--port=http=80", "--registry-auth=auth.json", "--bidder", old.Account.DID)
	p.awaitGuest(t)
	p.client = startClient(t, p.world, projectPassword)
	old.infra(t, "expose", "80", "--host", projectHost, "--public")
	old.plugin(t, "create", "wiki", "--data=/srv/wiki", "--bidder", friend.Account.DID)
	old.plugin(t, "expose", "wiki", "22", "--host=wiki.example.net")
	old.plugin(t, "backup", "wiki")
	old.plugin(t, "exec", "wiki", "--", "sh", "-c", "echo not backed up >/srv/wiki/page")
	old.plugin(t, "create", "gone", "--data=/srv/gone", "--bidder", old.Account.DID)
	old.plugin(t, "delete", "gone")
	p.client.awaitWrites(t, p.guest.UID)
	backedUp, key := p.client.since(time.Time{}), old.saveKey(t)
	old.infra(t, "backup")
	old.self.cutPower(t)
	if released {
		require.NoError(t, os.CopyFS(storage, os.DirFS(filepath.Join(old.DataDir(), "backups"))))
	}
	old.die(t)

	m := newOwnMachine(t, pds, "", withStorage...)
	require.Regexp(t, "(?s)another installation of this account hosts guests.*kubectl-infra recover", m.setup)
	require.Eventually(t, func() bool {
		output, _ := m.Command(t.Context(), "infra", "status").CombinedOutput()
		return strings.Contains(string(output), "recover")
	}, time.Minute, time.Second, "the status of the new machine names the next step")
	p.registry.forwardTo(t, m.world)
	require.Regexp(t, "(?s)gone +is left out.*miniflux +ran on your earlier machine.*wiki +still exists.*https://"+projectHost+".*wiki.example.net/.*token=",
		m.plugin(t, "recover", "--key", key, "--old-installation-is-off"))
	m.plugin(t, "status")
	require.Equal(t, "miniflux wiki", m.Get("infras", ".items[*].metadata.name"))
	require.Equal(t, "not backed up\n", m.plugin(t, "exec", "wiki", "--", "cat", "/srv/wiki/page"))
	m.plugin(t, "backup", "wiki")

	infra, err := m.api.Infras().Get(t.Context(), m.name, metav1.GetOptions{})
	require.NoError(t, err)
	rows, _, err := miniflux{serviceAddress(infra.Status.Guests[0].Endpoints), projectPassword}.read(t.Context())
	require.NoError(t, err)
	for _, w := range backedUp {
		require.Contains(t, rows, w.row)
	}
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+m.gateway+"/healthcheck", http.NoBody)
	require.NoError(t, err)
	request.Host, request.Header = projectHost, http.Header{"X-Forwarded-Proto": {"https"}}
	response, err := http.DefaultClient.Do(request)
	require.NoError(t, err)
	require.NoError(t, response.Body.Close())
	require.Equal(t, http.StatusOK, response.StatusCode)
}

// BenchmarkRecover loses a machine whose guest has 1 GiB of data, several times.
func BenchmarkRecover(b *testing.B) {
	machine, pds, storage := measure.Machine(), testpds.StartDev(b, testpds.Options{}), filepath.Join(b.TempDir(), "backups")
	m := newOwnMachine(b, pds, "", "--backups", storage)
	m.plugin(b, "create", "big", "--data=/srv/big")
	m.plugin(b, "exec", "big", "--", "sh", "-c", "head -c 1G /dev/urandom | split -b 16M - /srv/big/ && sync")
	m.plugin(b, "backup", "big")
	key, password := m.saveKey(b), m.WriteFile("restic.password", m.Run(b, "infra", "backups", "big", "--print-password"))
	timed := func(do func()) time.Duration {
		syscall.Sync()
		begin := time.Now()
		do()
		return time.Since(begin)
	}
	restic, err := exec.LookPath("restic")
	require.NoError(b, err)
	server := httptest.NewServer(testrestic.Server(storage))
	defer server.Close()
	var ours, theirs, inside measure.Times
	for range 3 {
		m.die(b)
		m = newOwnMachine(b, pds, "", "--backups", storage)
		m.plugin(b, "run", "--", "true") // The first guest also waits for its image.
		start := timed(func() { m.plugin(b, "create", "empty") })
		m.plugin(b, "scp", restic, password, "empty:/root/")
		inside = append(inside, start+timed(func() {
			m.plugin(b, "ssh", "empty", "-R", "127.0.0.1:8000:"+server.Listener.Addr().String(), "--", "cd /root && ./restic -r rest:http://127.0.0.1:8000/default/big/guest "+
				"--no-cache --no-lock --password-file restic.password restore latest --target restored && sync -f restored")
		}))
		m.plugin(b, "delete", "empty")
		theirs = append(theirs, start+timed(func() {
			m.Shell(fmt.Sprintf("restic -r %s/default/big/guest --no-cache --password-file %s restore latest --target restored; sync -f restored", storage, password))
		}))
		m.Shell("rm -r restored")
		ours = append(ours, timed(func() { m.plugin(b, "recover", "--key", key, "--old-installation-is-off") }))
	}
	row := measure.Row{
		What: "Recovery of 1 GiB", Ours: measure.Round(ours.Median()).String(), Theirs: fmt.Sprintf("a new guest and restic restore: %s", measure.Round(theirs.Median())),
		Ratio: ours.Median().Seconds() / theirs.Median().Seconds(), Goal: "≤ 1.25",
	}
	floor := measure.Row{
		What: "Recovery of 1 GiB against restic in the guest", Ours: row.Ours, Theirs: fmt.Sprintf("a new guest and restic restore in it: %s", measure.Round(inside.Median())),
		Ratio: ours.Median().Seconds() / inside.Median().Seconds(), Goal: row.Goal,
	}
	floor.Log(b)
	if row.Log(b); *reportPath != "" {
		require.NoError(b, measure.Report(*reportPath, machine, &measure.Section{Title: measure.Recovery, Rows: []measure.Row{row, floor}, Intro: fmt.Sprintf("Measured on %s.", machine)}))
	}
}
