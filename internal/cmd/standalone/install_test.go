package standalone

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/installation/localserver"
	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
	hosting "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestSetupInstallsAUserUnit(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	var out testbinary.Buffer
	require.NoError(t, m.do(t.Context(), &out, m.pds.Accounts[0].Password,
		"setup", m.did(), "--request", "--port", m.port, "--plc-url", m.pds.PLCURL, "--allow-private-addresses"))
	c := m.cli()
	require.Contains(t, out.String(), "\n  systemctl --user enable --now "+c.userUnitName()+"\n")
	require.Contains(t, out.String(), "loginctl enable-linger")
	program, err := os.Executable()
	require.NoError(t, err)
	unit := filepath.Join(m.home, ".config", "systemd", "user", c.userUnitName()+".service")
	require.Contains(t, m.read(unit), "\nExecStart=\""+program+`" standalone --config "`+m.config+"\"\n")
	require.NotContains(t, m.read(unit), "AssertPathExists")

	require.NoError(t, os.WriteFile(unit, []byte("mine"), 0o600))
	require.NoError(t, c.installUserUnit())
	require.Equal(t, "mine", m.read(unit))
	require.Contains(t, userUnit("/opt/100%/server", `/a "b" $c`), `ExecStart="/opt/100%%/server" standalone --config "/a \"b\" $$c"`)
}

func TestHintsNameTheInstallation(t *testing.T) {
	t.Parallel()
	const home = "/home/alice"
	require.Equal(t, "sudo infra-apiserver standalone login", (&cli{root: true, home: home}).command("login"))
	require.Equal(t, "infra-apiserver standalone login", (&cli{home: home}).command("login"))
	require.Equal(t, `infra-apiserver standalone login --config '/it'\''s $here'`, (&cli{home: home, config: "/it's $here"}).command("login"))
	require.Equal(t, "sudo infra-apiserver standalone --config /other", (&cli{root: true, sudoUID: "1000", config: "/other"}).serviceCommand("restart"))
}

func TestSetupAddsARequest(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.setUpWithLocalGuests("--request")
	m.edit("request:\n  bidders: []\n  maxPrice: \"0\"\n", "# My comment.\n")
	before := m.read(m.config)
	m.fails("--port differs", "setup", "--request", "--port=1")
	m.fails("already has an offer", "setup", "--request", "--offer", "--address=127.0.0.1")
	m.fails("Your own guests require no address", "setup", "--address=127.0.0.1")
	m.fails("no account has this DID", "setup", "--request-from=did:plc:aaaaaaaaaaaaaaaaaaaaaaaa")
	require.Equal(t, before, m.read(m.config))

	// The volume of the data directory is not mounted.
	require.NoError(t, os.Rename(m.data, m.data+".unmounted"))
	m.fails("mount its volume", "setup", "--request")
	require.NoDirExists(t, m.data)
	require.NoError(t, os.Rename(m.data+".unmounted", m.data))

	// The offer already has a requester, so the next steps must not ask for one.
	out := m.run("setup", "--request-from", m.did(), "--offer", "--port", m.port)
	require.Contains(t, out, "Start the service")
	require.NotContains(t, out, "Nobody can use the offer")
	require.NoError(t, atomicfile.WritePrivate(m.config, []byte(before)))

	require.Contains(t, m.run("setup", "--request-from", m.did(), "--offer-to", m.did(), "--port", m.port), "Start the service")
	config, err := (&cli{config: m.config}).load()
	require.NoError(t, err)
	require.Equal(t, []string{m.did()}, config.Request.Bidders)
	require.Equal(t, []string{m.did()}, config.Offer.Requesters)
	require.Contains(t, m.read(m.config), "# My comment.\n")
}

func TestSetupAddsAnOfferOnlyAfterItsChecks(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	require.NoError(t, m.setup(m.pds.Accounts[0].Password, "--request"))
	m.edit("request:", "# My comment.\nrequest:")
	before := m.read(m.config)
	m.fails("infra-apiserver standalone setup --offer-to vouched --config "+m.config, "offer-to", "vouched")
	m.fails("neither a qcow2 file", "setup", "--offer-to=vouched", "--image=doc.go")
	m.fails("name each account, or use --provider qemu", "setup", "--offer-to=vouched", "--provider=container")
	m.fails(`--provider "lxc": must be qemu or container`, "setup", "--offer-to=vouched", "--provider=lxc")
	require.Equal(t, before, m.read(m.config))

	// The remaining checks require QEMU, so the test supplies their result.
	old, err := parseConfig([]byte(before))
	require.NoError(t, err)
	s := &setup{offer: true, config: *old}
	s.config.Offer = &Offer{Requesters: []string{"vouched"}, Address: "127.0.0.1", Images: []hosting.OfferedImage{{Name: "debian-13"}}}
	file, err := s.extendedFile(old, []byte(before), newAccounts(old))
	require.NoError(t, err)
	require.Equal(t, before+"offer:\n  requesters:\n    - vouched\n  images:\n    - name: debian-13\n  address: 127.0.0.1\n", string(file))
}

func TestKubeconfigIsWrittenAgain(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	require.NoError(t, m.setup(m.pds.Accounts[0].Password, "--request"))
	home, file := filepath.Join(m.home, ".kube", "config"), filepath.Join(m.home, "file")
	m.run("kubeconfig", file)
	m.edit("port: "+m.port, "port: 1234")
	want := m.run("kubeconfig", "-")
	require.Contains(t, want, "server: https://127.0.0.1:1234\n")
	m.run("kubeconfig")
	m.run("kubeconfig", file)
	require.Equal(t, want, m.read(home))
	require.Equal(t, want, m.read(file))
	info, err := os.Stat(file)
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), info.Mode())

	// The user has merged another cluster into the first file, and the second file belongs to
	// another installation. The command must keep both files.
	merged := strings.Replace(want, "clusters:\n", "clusters:\n- {name: work, cluster: {server: 'https://127.0.0.1:2'}}\n", 1)
	pki, err := localserver.EnsurePKI(t.TempDir())
	require.NoError(t, err)
	second := filepath.Join(m.home, ".kube", "infra-apiserver.config")
	require.NoError(t, os.WriteFile(home, []byte(merged), 0o600))
	require.NoError(t, localserver.WriteKubeconfig(second, "https://127.0.0.1:3", pki))
	require.Contains(t, m.run("kubeconfig"), "infra-apiserver-2.config")
	m.fails("is not this installation's kubeconfig", "kubeconfig", home)
	m.fails("is not this installation's kubeconfig", "kubeconfig", second)
	require.Equal(t, merged, m.read(home))
	require.Contains(t, m.read(second), "127.0.0.1:3")
}

func TestRestoreToAnotherDataDir(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	require.NoError(t, m.setup(m.pds.Accounts[0].Password, "--request"))
	m.edit("request:", "# My comment.\nrequest:")
	m.start()
	m.request("db", func(s *v1alpha1.InfraSpec) { s.Contracts[0].State = v1alpha1.ContractStaged }) // It is private, so only the store has it.
	stored, err := m.api.Infras().Get(t.Context(), "db", metav1.GetOptions{})
	require.NoError(t, err)
	backup, moved := filepath.Join(m.home, "backup"), filepath.Join(m.home, "new: data")
	m.run("backup", backup)
	m.stop()
	m.fails("already uses", "restore", backup, "--data-dir", moved)
	require.NoDirExists(t, moved)

	require.NoError(t, os.Remove(m.config))
	require.NoError(t, os.RemoveAll(m.data))
	m.run("restore", backup, "--data-dir", moved)
	require.Contains(t, m.read(m.config), "# My comment.\n")
	require.NoDirExists(t, m.data)
	m.data = moved
	m.start()
	require.Contains(t, m.run("status"), "is free in "+moved)
	restored, err := m.api.Infras().Get(t.Context(), "db", metav1.GetOptions{})
	require.NoError(t, err)
	require.Equal(t, stored.UID, restored.UID)
	require.Equal(t, stored.Spec, restored.Spec)

	// The installation now has an offer, but the data directory has no guests.
	m.stop()
	m.edit("request:", "offer: {provider: local, requesters: [], images: [{name: host}]}\nrequest:")
	require.Contains(t, m.run("restore", backup), filepath.Join(moved, "local")+" is missing or empty")
}
