//go:build e2e

package backups

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testrestic"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// postgresUserData starts PostgreSQL on a Unix socket, because local guests share the machine's
// ports. A writer then inserts rows without end. After each commit, psql sends the row's ID to the
// test. The arguments are the directory of PostgreSQL's programs and the test's port.
const postgresUserData = `#!/bin/bash
set -e
export PGDATA=/var/lib/postgresql/data
cd /tmp
install -d -o postgres -g postgres /var/lib/postgresql
[ -e $PGDATA/PG_VERSION ] || runuser -u postgres -- %[1]s/initdb -D $PGDATA --no-sync --no-locale --data-checksums --wal-segsize=1 --auth=trust
rm -f $PGDATA/postmaster.pid
runuser -u postgres -- %[1]s/pg_ctl -D $PGDATA -w -l /tmp/postgres.log -o "-k /tmp -c listen_addresses=''" start
printf '#!/bin/sh\nexec %[1]s/psql -h /tmp -U postgres -qAt -v ON_ERROR_STOP=1 "$@"\n' >/root/sql
chmod +x /root/sql
/root/sql -c 'create table if not exists rows (id uuid primary key default gen_random_uuid(), filler text)'
setsid bash -c 'while sleep 0.01; do echo "insert into rows (filler) values (repeat(random()::text, 20)) returning id;"; done |
  /root/sql >/dev/tcp/127.0.0.1/%[2]d' </dev/null >/tmp/writer.log 2>&1 &
`

// acknowledgements records, outside all guests, the rows that PostgreSQL has committed.
type acknowledgements struct {
	port int
	mu   sync.Mutex
	// writers contains the IDs that each guest's writer has sent, in the order of the writers' starts.
	writers [][]string
}

func recordAcknowledgements(t *testing.T) *acknowledgements {
	listener, err := net.Listen("tcp4", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, listener.Close()) })
	a := &acknowledgements{port: listener.Addr().(*net.TCPAddr).Port}
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			a.mu.Lock()
			a.writers = append(a.writers, nil)
			go a.read(conn, len(a.writers)-1)
			a.mu.Unlock()
		}
	}()
	return a
}

// read returns when the writer's guest ends.
func (a *acknowledgements) read(conn net.Conn, writer int) {
	defer conn.Close() //nolint:errcheck // only read
	for lines := bufio.NewScanner(conn); lines.Scan(); {
		a.mu.Lock()
		a.writers[writer] = append(a.writers[writer], lines.Text())
		a.mu.Unlock()
	}
}

// of returns the rows that one writer has reported so far.
func (a *acknowledgements) of(writer int) []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	if writer >= len(a.writers) {
		return nil
	}
	return slices.Clone(a.writers[writer])
}

// awaitMore waits until a writer has reported 50 more rows.
func (a *acknowledgements) awaitMore(t *testing.T, writer int) {
	t.Helper()
	want := len(a.of(writer)) + 50
	testwait.Until(t, "the writer commits rows", func() error {
		if got := len(a.of(writer)); got < want {
			return fmt.Errorf("writer %d has %d rows, want %d", writer, got, want)
		}
		return nil
	})
}

// requireRows checks that the database contains the given rows, and that its tables and indexes are intact.
func (w *world) requireRows(want []string) {
	w.t.Helper()
	have := map[string]bool{}
	for id := range strings.FieldsSeq(w.ssh("web", "/root/sql -c 'select id from rows'")) {
		have[id] = true
	}
	lost := slices.DeleteFunc(slices.Clone(want), func(id string) bool { return have[id] })
	require.Empty(w.t, lost, "the database has %d rows, and lacks %d of the %d acknowledged rows", len(have), len(lost), len(want))
	w.ssh("web", postgresPrograms(w.t)+"/pg_amcheck -h /tmp -U postgres --install-missing --heapallindexed postgres")
}

func postgresPrograms(t *testing.T) string {
	found, err := filepath.Glob("/usr/lib/postgresql/*/bin/pg_amcheck")
	require.NoError(t, err)
	require.NotEmpty(t, found, "PostgreSQL 14 or later is missing: run hack/packages.sh install gate")
	return filepath.Dir(found[len(found)-1])
}

// A guest runs PostgreSQL under continuous writes. The test drains the first host, and every
// acknowledged row must be on the second host. The test then destroys the second host and the
// requester's store, and follows docs/recovery-operators.md. A new guest must have the rows of the last backup.
func TestDatabaseOutlivesItsHostsAndTheStore(t *testing.T) {
	t.Parallel()
	require.Zero(t, os.Geteuid(), "this test requires root")
	w, acknowledged, backups := newWorld(t), recordAcknowledgements(t), t.TempDir()
	startRequester := func() {
		w.StartServer()
		w.StartController("--controllers=deployments,requester", "--allow-private-guests", "--backup-dir="+backups)
	}
	first := w.startHost(0)
	startRequester()
	w.Shell(w.Documented("Prepare")[0])
	userData := fmt.Sprintf(postgresUserData, postgresPrograms(t), acknowledged.port)
	w.Run(t, "apply", "-f", w.WriteFile("web.yaml", w.manifest("web", userData, "/var/lib/postgresql", "", "")))
	g := w.awaitGuest("web", guest{})
	require.Equal(t, first.Account.DID, g.host)
	acknowledged.awaitMore(t, 0)

	t.Log("drain the first host")
	second := w.startHost(1)
	first.Run(t, "infra", "host", "drain", "--after=1h", "--reason=New disks", "--yes")
	g = w.awaitGuest("web", g)
	require.Equal(t, second.Account.DID, g.host)
	first.Await("manageddeployments", ".items[*].metadata.name", "")
	acknowledged.awaitMore(t, 1)
	w.requireRows(acknowledged.of(0))
	require.Contains(t, w.Run(t, "infra", "backups", "web", "front"), "Final")

	t.Log("destroy the second host and the requester's store")
	backedUp := slices.Concat(acknowledged.of(0), acknowledged.of(1))
	id := w.backUp("web", g)
	acknowledged.awaitMore(t, 1)
	award := filepath.Base(w.Get("cc/"+g.name, ".status.attempt.rfp.uri"))
	w.Crash()
	second.destroy()
	require.NoError(t, os.RemoveAll(w.DataDir()))
	first.Run(t, "infra", "host", "drain", "--cancel")

	t.Log("recover")
	startRequester()
	w.Await("infra/web", reasonOf(v1alpha1.ConditionExecuting), v1alpha1.ReasonOtherExecutor)
	steps := w.Documented("The store and the host were lost")
	require.Contains(t, w.Shell(steps[0]), award)
	w.Shell(strings.ReplaceAll(steps[1], "AWARD", award))
	g = w.awaitGuest("web", g)
	require.Equal(t, first.Account.DID, g.host)
	require.Equal(t, id, w.Get("cc/"+g.name, ".status.data.restored"))
	acknowledged.awaitMore(t, 2)
	w.requireRows(backedUp)
	w.backUp("web", g)

	t.Log("read the backups with restic")
	// The repository keeps the password of the imported key, so the command must print only that one.
	passwords := strings.Fields(w.Run(t, "infra", "backups", "web", "front", "--print-password"))
	require.Len(t, passwords, 1)
	restic := testrestic.Repository{Location: filepath.Join(backups, "default", "web", "front"), Password: passwords[0]}
	restic.Check(t)
	require.Contains(t, w.Shell(postgresPrograms(t)+"/pg_controldata "+restic.Restore(t, id)+"/var/lib/postgresql/data"), "in production")
}
