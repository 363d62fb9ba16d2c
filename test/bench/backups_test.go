package bench

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/test/bench/measure"
)

const (
	backupSamples = 3
	// firstBackupSize and movedSize are the sizes of the first backup and of the data that moves.
	firstBackupSize, movedSize = 128 << 20, 1 << 30
)

var backupRows []measure.Row

// BenchmarkBackups compares the requester's backups with restic, which runs in the same guest. Each side
// has its own uplink.
func BenchmarkBackups(b *testing.B) {
	s := startBackupSetup(b)
	record := func(rows ...measure.Row) {
		for _, r := range rows {
			backupRows = append(backupRows, r)
			r.Log(b)
		}
	}
	// The memory comes first, because the peak includes all earlier work of the process.
	memory, large := s.memoryRow(b)
	record(memory)
	first, resticTime := s.firstBackupRow(b)
	record(first)
	record(large.moveRow(b, resticTime*(movedSize/firstBackupSize)))
	record(s.unchangedRows(b)...)
	record(s.changedPagesRow(b))
	record(s.busyDatabaseRow(b))
}

// memoryRow also returns a guest with a backup of just over movedSize.
func (s *backupSetup) memoryRow(b *testing.B) (measure.Row, *dataGuest) {
	b.Helper()
	const files, fileSize = 820, 128 << 10
	peakAfter := func(g *dataGuest, dirs int) int64 {
		g.fill(b, dirs, files, fileSize)
		s.guestLink.unlimited(func() { require.NoError(b, g.backUp(b.Context())) })
		return memoryOf(b, s.requester.controller.Process.Pid, "VmHWM")
	}
	small := s.rent(b, "small")
	usual := peakAfter(small, 1)
	small.verify(b)
	large := s.rent(b, "large") // The move verifies this guest's backup.
	peak := peakAfter(large, 10)
	return measure.Row{
		What: "Peak memory of the requester at 10 times the data", Ours: byteSize(peak), Theirs: fmt.Sprintf("with %s: %s", byteSize(files*fileSize), byteSize(usual)),
		Ratio: float64(peak) / float64(usual), Goal: "≤ 1.5", Where: "the whole controller process, including the derivation of each repository's key",
	}, large
}

// firstBackupRow also returns restic's time. The links limit both sides, so the sides can run together.
func (s *backupSetup) firstBackupRow(b *testing.B) (measure.Row, time.Duration) {
	b.Helper()
	g := s.rent(b, "first")
	require.NoError(b, g.restic("init"))
	g.fill(b, 1, firstBackupSize>>20, 1<<20)
	ours, theirs := g.sides()
	var both errgroup.Group
	both.Go(func() error { return ours.sample(b.Context()) })
	both.Go(func() error { return theirs.sample(b.Context()) })
	require.NoError(b, both.Wait())
	g.verify(b)
	return measure.Row{
		What: "First backup of 128 MiB", Ours: measure.Round(ours.times[0]).String(), Theirs: "restic: " + measure.Round(theirs.times[0]).String(),
		Ratio: ratio(ours.times[0], theirs.times[0]), Goal: "≤ 1.1",
		Where: fmt.Sprintf("the link requires %s for the data", measure.Round(firstBackupSize*time.Second/uplinkRate)),
	}, theirs.times[0]
}

// moveRow replaces the guest while a writer appends to a file. The new guest must have all files and
// every line that the writer has reported.
func (g *dataGuest) moveRow(b *testing.B, fullCopy time.Duration) measure.Row {
	b.Helper()
	digest := g.run(b, digestScript)
	writer := g.start("while sleep 0.01; do now=$(date +%s%N); echo $now >>writes; echo $now; done")
	// The data exceeds this exemption, so the limits return before the new guest has its first copy.
	g.guestLink.exempt.Store(movedSize)
	patch := fmt.Appendf(nil, `[{"op":"replace","path":"/spec/contracts/0/userData","value":%q}]`, dataUserData+"# changed\n")
	_, err := g.requester.client.SocialwebV1alpha1().Infras().Patch(b.Context(), g.infra, types.JSONPatchType, patch, metav1.PatchOptions{})
	require.NoError(b, err)
	next := g.awaitGuest(b, g.infra, g.contract.UID)
	require.Negative(b, g.guestLink.exempt.Load(), "the bytes that are still exempt from the link's limits")

	reported, _ := writer() // The release of the old guest kills the writer.
	restored := next.run(b, "cat writes; rm writes")
	require.NotEmpty(b, reported, "the writer's output")
	require.True(b, strings.HasPrefix(restored, reported), "the new guest has %d bytes of writes, want the %d reported bytes", len(restored), len(reported))
	require.Equal(b, digest, next.run(b, digestScript), "the digest of the moved files")
	handover := time.Duration(numbers(b, next.run(b, "cat /root/started"))[0] - slices.Max(numbers(b, restored)))
	return measure.Row{
		What: "Handover of a move with 1 GiB backed up", Ours: measure.Round(handover).String(), Theirs: "copying all of it: " + fullCopy.Round(time.Second).String(),
		Ratio: ratio(handover, fullCopy), Goal: "≤ 0.02",
		Where: "the final backup, the restore of the difference, the check of the fence, the claim and the delivery of the user data, with their logins",
	}
}

func (s *backupSetup) unchangedRows(b *testing.B) []measure.Row {
	b.Helper()
	const budget = 10 << 10
	g := s.rent(b, "unchanged")
	g.fill(b, 100, 500, 1<<10)
	g.preload(b)
	ours, theirs := g.sides()
	for range backupSamples {
		require.NoError(b, ours.sample(b.Context()))
		require.NoError(b, theirs.sample(b.Context()))
	}
	g.verify(b)
	return []measure.Row{{
		What: "Time of a backup of 50,000 unchanged files", Ours: ours.times.String(), Theirs: "restic: " + theirs.times.String(),
		Ratio: ratio(ours.times.Median(), theirs.times.Median()), Goal: "≤ 0.6", Where: "the login, the scans of the files, and the status",
	}, {
		What: "Traffic of a backup of 50,000 unchanged files", Ours: byteSize(ours.medianBytes()), Theirs: "the budget: " + byteSize(budget),
		Ratio: float64(ours.medianBytes()) / budget, Goal: "≤ 1", Where: "restic: " + byteSize(theirs.medianBytes()),
	}}
}

func (s *backupSetup) changedPagesRow(b *testing.B) measure.Row {
	b.Helper()
	const size, page = 256 << 20, 4 << 10
	g := s.rent(b, "pages")
	g.fill(b, 1, 1, size)
	g.preload(b)
	ours, theirs := g.sides()
	random := rand.New(rand.NewPCG(1, 2))
	for range backupSamples {
		var script strings.Builder
		for _, at := range random.Perm(size / page)[:100] {
			fmt.Fprintf(&script, "dd if=/dev/urandom of=1/aaaa bs=%d seek=%d count=1 conv=notrunc status=none\n", page, at)
		}
		g.run(b, script.String())
		s.guestLink.unlimited(func() { require.NoError(b, ours.sample(b.Context())) })
		s.resticLink.unlimited(func() { require.NoError(b, theirs.sample(b.Context())) })
	}
	g.verify(b)
	return measure.Row{
		What: "Traffic after 100 pages changed in 256 MiB", Ours: byteSize(ours.medianBytes()), Theirs: "restic: " + byteSize(theirs.medianBytes()),
		Ratio: float64(ours.medianBytes()) / float64(theirs.medianBytes()), Goal: "≤ 0.25", Where: "each changed page resends its chunk of 256 KiB",
	}
}

const (
	// createDatabase writes about 60 MiB. The rows are text, so they can be compressed.
	createDatabase = `sqlite3 db "pragma journal_mode=wal;
create table items (id integer primary key, version integer, tag integer, body text);
create index tags on items (tag);
create table commits (at integer);
insert into items select value, 0, random(), hex(randomblob(470)) from generate_series(1, 60000);"; sync -f .`
	// writeDatabase commits transactions until the file /root/stop exists. Each transaction updates two
	// random rows, and records its time in Unix milliseconds.
	writeDatabase = `while [ ! -e /root/stop ]; do
  echo "begin; update items set version = version + 1, tag = random(), body = hex(randomblob(470)) where id in ($((RANDOM + 1)), $((60000 - RANDOM % 27000)));
    insert into commits values (cast((julianday('now') - 2440587.5) * 86400000 as integer)); commit;"
done | sqlite3 -bail -cmd '.timeout 10000' -cmd 'pragma synchronous=normal' db`
	// checkDatabase prints "ok" and 0 for an intact database, and then the time of the last commit.
	checkDatabase = "pragma integrity_check; select sum(version) - 2 * (select count(*) from commits) from items; select max(at) from commits"
)

// busyDatabaseRow backs up a database with each side in turn, while a writer commits without a break.
func (s *backupSetup) busyDatabaseRow(b *testing.B) measure.Row {
	b.Helper()
	const budget = 500 * time.Millisecond
	g := s.rent(b, "sqlite")
	require.NoError(b, g.restic("init"))
	g.run(b, createDatabase)
	writer := g.start(writeDatabase)
	query := func(sql string) int64 { return numbers(b, g.run(b, `sqlite3 -cmd '.timeout 10000' db "`+sql+`"`))[0] }
	testwait.Until(b, "the first commit", func() error {
		if query("select count(*) from commits") == 0 {
			return errors.New("the table commits is empty")
		}
		return nil
	})
	begin := query("select max(at) from commits")
	require.NoError(b, g.backUp(b.Context()))
	end := time.Now().UnixMilli()
	require.NoError(b, g.backUpWithRestic(b.Context()))
	g.run(b, "touch /root/stop")
	_, err := writer()
	require.NoError(b, err)
	pause := time.Millisecond * time.Duration(query(fmt.Sprintf(
		"select max(next - at) from (select at, lead(at) over (order by rowid) as next from commits) where at between %d and %d", begin, end)))

	last, err := lastCommit(b.Context(), g.restore(b))
	require.NoError(b, err)
	require.GreaterOrEqual(b, last, begin, "the time of the last restored commit")
	baseline := "intact"
	if _, err := lastCommit(b.Context(), g.restoreBaseline(b)); err != nil {
		baseline = "corrupt"
		b.Logf("restic's copy: %.200v", err)
	}
	return measure.Row{
		What: "Pause of a busy SQLite database of 60 MiB", Ours: fmt.Sprint(pause, ", intact"), Theirs: fmt.Sprintf("the budget: %s; restic's copy is %s", budget, baseline),
		Ratio: ratio(pause, budget), Goal: "≤ 1",
		Where: fmt.Sprintf("hashing the changed files and copying their chunks to memory; %d commits during a backup of %s",
			query(fmt.Sprintf("select count(*) from commits where at between %d and %d", begin, end)), measure.Round(time.Duration(end-begin)*time.Millisecond)),
	}
}

// lastCommit returns the time of the last commit in a restored database, or an error if the database is corrupt.
func lastCommit(ctx context.Context, dir string) (int64, error) {
	out, err := exec.CommandContext(ctx, "sqlite3", filepath.Join(dir, "db"), checkDatabase).CombinedOutput()
	last, intact := strings.CutPrefix(string(out), "ok\n0\n")
	if err != nil || !intact {
		return 0, errors.Join(err, fmt.Errorf("the database is corrupt: %s", out))
	}
	return strconv.ParseInt(strings.TrimSpace(last), 10, 64)
}

// preload makes the first backup of both sides without the links' limits.
func (g *dataGuest) preload(b *testing.B) {
	b.Helper()
	g.guestLink.unlimited(func() { require.NoError(b, g.backUp(b.Context())) })
	g.resticLink.unlimited(func() {
		require.NoError(b, g.restic("init"))
		require.NoError(b, g.backUpWithRestic(b.Context()))
	})
}

// backupSide collects the samples of one side of a comparison.
type backupSide struct {
	backUp func(context.Context) error
	link   *uplink
	times  measure.Times
	bytes  []int64
}

func (g *dataGuest) sides() (ours, theirs *backupSide) {
	return &backupSide{backUp: g.backUp, link: &g.guestLink}, &backupSide{backUp: g.backUpWithRestic, link: &g.resticLink}
}

// sample measures one backup.
func (s *backupSide) sample(ctx context.Context) error {
	begin, before := time.Now(), s.link.carried.Load()
	err := s.backUp(ctx)
	s.times = append(s.times, time.Since(begin))
	time.Sleep(2 * linkDelay) // The traffic includes the logout.
	s.bytes = append(s.bytes, s.link.carried.Load()-before)
	return err
}

func (s *backupSide) medianBytes() int64 {
	return slices.Sorted(slices.Values(s.bytes))[len(s.bytes)/2]
}

// numbers parses a command's output, which must consist of at least one integer.
func numbers(b *testing.B, output string) (out []int64) {
	b.Helper()
	for field := range strings.FieldsSeq(output) {
		n, err := strconv.ParseInt(field, 10, 64)
		require.NoError(b, err)
		out = append(out, n)
	}
	require.NotEmpty(b, out, "the numbers in a command's output")
	return out
}

func byteSize(n int64) string {
	if n < 1<<20 {
		return fmt.Sprintf("%.1f KiB", float64(n)/(1<<10))
	}
	return fmt.Sprintf("%.1f MiB", float64(n)/(1<<20))
}

func backupsSection() *measure.Section {
	return &measure.Section{
		Title: measure.Backups,
		Intro: fmt.Sprintf("Measured on %s:\ntwo installations with local guests, behind a link with a round trip of %s and 20 Mbit/s. The baseline is restic in the guest.", machine, linkDelay),
		Rows:  backupRows,
	}
}
