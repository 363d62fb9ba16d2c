//go:build e2e

package backups

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testinstallation"
	"socialweb.computer/infra-apiserver/internal/testutil/testneed"
	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
	"socialweb.computer/infra-apiserver/internal/testutil/testport"
	"socialweb.computer/infra-apiserver/internal/testutil/testrestic"
	"socialweb.computer/infra-apiserver/internal/testutil/tests3"
)

// An ownMachine is a standalone service that rents local guests from itself, and has its backups in a bucket.
type ownMachine struct {
	*testinstallation.Installation
	t      testing.TB
	bucket *tests3.Server
	// key is the file with the recovery keys of the lost machines.
	key string
}

func newOwnMachine(t testing.TB) *ownMachine {
	testneed.Programs(t, "sqlite3", "restic")
	m := &ownMachine{t: t, bucket: tests3.Start(t)}
	m.start(testpds.StartDev(t, testpds.Options{}))
	return m
}

func (m *ownMachine) start(pds *testpds.Server) {
	i := testinstallation.New(m.t, pds, pds.Accounts[0])
	m.t.Cleanup(func() { endLocalGuests(m.t, filepath.Join(i.DataDir(), "local")) })
	address, err := testport.Free()
	require.NoError(m.t, err)
	_, port, _ := net.SplitHostPort(address)
	i.WriteFile("data/credentials/default/default/identifier", i.Account.DID)
	i.WriteFile("data/credentials/default/default/password", i.Account.Password)
	i.WriteFile("bucket/url", m.bucket.URL())
	i.WriteFile("bucket/accessKeyID", tests3.AccessKeyID)
	i.WriteFile("bucket/secretAccessKey", tests3.SecretAccessKey)
	firstPort := 6000 + 20*lastHost.Add(1) // No guest may answer at a lost guest's port.
	config := fmt.Sprintf(`{account: %q, dataDir: %q, port: %s, plcURL: %q, allowPrivateAddresses: true, disablePublicJetstream: true, backupS3Config: %q,
  offer: {provider: local, images: [{name: host}], ports: %d-%d, guestsPerRequester: 10, requesters: [%[1]q]}, request: {bidders: [%[1]q]}}`,
		i.Account.DID, i.DataDir(), port, pds.PLCURL, filepath.Join(i.Dir, "bucket"), firstPort, firstPort+19)
	i.AwaitReady(i.Spawn("infra-apiserver", "standalone", "--config="+i.WriteFile("standalone.yaml", config)))
	m.Installation = i
}

// lose destroys the machine with its guests, and starts an empty one.
func (m *ownMachine) lose() {
	m.key = m.WriteFile("recovery.key", m.plugin("recovery-key", "export"))
	m.Crash()
	endLocalGuests(m.t, filepath.Join(m.DataDir(), "local"))
	require.NoError(m.t, os.RemoveAll(m.DataDir()))
	m.start(m.PDS)
}

func (m *ownMachine) plugin(args ...string) string {
	m.t.Helper()
	return m.Run(m.t, append([]string{"infra"}, args...)...)
}

func (m *ownMachine) recoverAll(flags ...string) string {
	m.t.Helper()
	return m.plugin(append([]string{"recover", "--key", m.key, "--old-installation-is-off"}, flags...)...)
}

// sqliteUserData creates a database, which gets a row of 16 KiB before each backup.
const sqliteUserData = `#!/bin/sh
set -e
mkdir -p /srv/db /etc/infra
sqlite3 /srv/db/db 'create table if not exists items (id integer primary key, body blob)'
install /dev/stdin /etc/infra/before-backup <<END
#!/bin/sh
sqlite3 -cmd '.timeout 10000' /srv/db/db 'insert into items (body) values (randomblob(16384))'
END
`

// createDatabase creates a guest that runs sqliteUserData and then a script, and takes a number of backups.
func (m *ownMachine) createDatabase(name, script string, backups int) {
	m.plugin("create", name, "--data=/srv/db", "--user-data", m.WriteFile("user-data", sqliteUserData+script))
	m.backUp(backups, name)
}

// backUp takes a number of backups of each guest. The guests do not wait for each other.
func (m *ownMachine) backUp(backups int, names ...string) {
	const script = `echo %s | xargs -n 1 -P 0 sh -ec 'for n in $(seq %d); do kubectl-infra backup "$0" --quiet; done'`
	m.Shell(fmt.Sprintf(script, strings.Join(names, " "), backups))
}

// digest checks a database, and returns a hash of its first rows.
func (m *ownMachine) digest(name string, rows int) string {
	query := fmt.Sprintf("pragma integrity_check; select count(*), hex(sha3(group_concat(hex(body)))) from items where id <= %d", rows)
	out := m.plugin("exec", name, "--", "sqlite3", "-cmd", ".timeout 10000", "/srv/db/db", query)
	require.Contains(m.t, out, fmt.Sprintf("ok\n%d|", rows))
	return out
}

func (m *ownMachine) restic(name string) testrestic.Repository {
	password := strings.TrimSpace(m.plugin("backups", name, "--print-password"))
	return testrestic.Repository{Location: "s3:" + m.bucket.URL() + "/default/" + name + "/guest", Password: password, Env: m.bucket.Env()}
}
