//go:build e2e

package databases

import (
	"flag"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/backup/repository"
	"socialweb.computer/infra-apiserver/internal/backup/transfer"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/teststorage"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/test/bench/measure"
)

var (
	reportPath = flag.String("report", "", "Markdown page whose rows are updated with the results")
	trials     = flag.Int("trials", 10, "number of backups of each database")
)

func TestMain(m *testing.M) {
	testguest.RunAgent()
	os.Exit(m.Run())
}

func BenchmarkBusyDatabases(b *testing.B) {
	require.Positive(b, *trials, "-trials")
	machine := measure.Machine()
	section := &measure.Section{Title: "Busy databases", Intro: "Measured on " + machine + ":\nlocal guests with cached databases of 1 GiB."}
	for _, db := range databases {
		b.Run(db.name, func(b *testing.B) {
			for _, row := range db.rows(b) {
				row.Log(b)
				section.Rows = append(section.Rows, row)
			}
		})
	}
	if *reportPath != "" && !b.Failed() {
		require.NoError(b, measure.Report(*reportPath, machine, section))
	}
}

func (db database) rows(b *testing.B) []measure.Row {
	b.Helper()
	const allowance = 200 * time.Millisecond
	busy, restored := startGuest(b), startGuest(b)
	busy.run(db.create)
	var pauses, reads measure.Times
	var stored, full int64
	for trial := range *trials {
		before := busy.number("rm -f /tmp/stop\n" + db.commits)
		writer := busy.ssh.Command("ssh", "guest", prelude+db.write)
		require.NoError(b, writer.Start())
		var committed int64
		testwait.Until(b, "the writer's commits", func() error {
			if committed = busy.number(db.commits); committed < before+1000 {
				return fmt.Errorf("it has made %d", committed-before)
			}
			return nil
		})
		begin := time.Now()
		r, result, size := busy.backUp()
		busy.run("touch /tmp/stop")
		require.NoError(b, writer.Wait())
		require.Positive(b, result.Pause)
		b.Logf("%d commits during a backup of %s, with a pause of %s", busy.number(db.commits)-committed, measure.Round(time.Since(begin)), measure.Round(result.Pause))

		session := restored.session()
		_, err := session.Restore(b.Context(), r, transfer.RestoreOptions{Tree: result.Tree, Paths: result.Paths})
		_ = session.Close() // the restore has its own result
		require.NoError(b, err)
		read := restored.number(fmt.Sprintf(`for pass in warm measured; do
			t=$(date +%%s%%N); find . -type f -newermt @%d -exec cat {} + >/dev/null; done; echo $(($(date +%%s%%N) - t))`, begin.Unix()))
		pauses, reads = append(pauses, result.Pause), append(reads, time.Duration(read))
		if trial == 0 {
			stored = size
			_, _, full = restored.backUp()
		}
		restored.run(db.open)
		require.GreaterOrEqual(b, restored.number(db.commits), committed, "the restored commits")
		restored.run(db.check)
	}
	return []measure.Row{{
		What: "Pause of " + db.name, Ours: fmt.Sprintf("%s, %d of %[2]d intact", pauses, *trials),
		Theirs: "a read: " + measure.Round(reads.Median()).String(),
		Ratio:  float64(pauses.Median()) / float64(reads.Median()), Goal: measure.Allowing(reads.Median(), reads.Median()+allowance), Where: "stopping the processes, and updating the spool",
	}, {
		What: "Bytes stored for " + db.name, Ours: fmt.Sprintf("%d MiB", stored>>20), Theirs: fmt.Sprintf("idle: %d MiB", full>>20),
		Ratio: float64(stored) / float64(full), Goal: "≤ 1.1", Where: "the chunks that were sent before their file changed",
	}}
}

type guest struct {
	*testguest.Guest
	b   *testing.B
	ssh *testguest.OpenSSH
}

func startGuest(b *testing.B) *guest {
	b.Helper()
	g := testguest.Start(b, nil)
	// The benchmark can outlast a certificate's usual lifetime.
	return &guest{Guest: g, b: b, ssh: g.OpenSSH(b, "root", func(c *ssh.Certificate) { c.ValidBefore = ssh.CertTimeInfinity })}
}

func (g *guest) run(script string) string {
	g.b.Helper()
	out, err := g.ssh.Command("ssh", "guest", prelude+script).CombinedOutput()
	require.NoError(g.b, err, "%s: %s", script, out)
	return strings.TrimSpace(string(out))
}

func (g *guest) number(script string) int64 {
	g.b.Helper()
	n, err := strconv.ParseInt(g.run(script), 10, 64)
	require.NoError(g.b, err)
	return n
}

func (g *guest) session() *transfer.Session {
	g.b.Helper()
	stream, err := g.Dial(g.b).Data(g.b.Context())
	require.NoError(g.b, err)
	return transfer.New(stream)
}

// backUp makes a first backup into a new repository, and also returns the repository's size.
func (g *guest) backUp() (*repository.Repository, transfer.BackupResult, int64) {
	b, ctx := g.b, g.b.Context()
	b.Helper()
	g.run("rm -f /var/lib/infra-guest/state/data/cache")
	r, err := repository.Init(ctx, teststorage.NewMemory(), []string{"password"}, repository.Options{KeyCost: repository.CheapKeyCost})
	require.NoError(b, err)
	w, err := r.Begin(ctx, 0)
	require.NoError(b, err)
	s := g.session()
	defer s.Close() //nolint:errcheck // the backup has its own result
	result, err := s.Backup(ctx, w, transfer.BackupOptions{Paths: []string{dataPath}, MaxSize: 50 << 30, MaxPause: 10 * time.Second})
	require.NoError(b, err)
	require.Empty(b, result.Inconsistent)
	require.GreaterOrEqual(b, result.Size, int64(1<<30))
	_, err = w.Commit(ctx, repository.Snapshot{Tree: result.Tree, Paths: result.Paths, Size: result.Size, Generation: 1, AuthorizedKey: "key", Kind: repository.Manual})
	require.NoError(b, err)
	require.NoError(b, w.Close(ctx))
	size, err := r.Size(ctx)
	require.NoError(b, err)
	return r, result, size
}
