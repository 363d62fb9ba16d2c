package bench

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/test/bench/measure"
)

// BenchmarkPause compares the pauses of a busy database beside many and beside few unchanged files.
func BenchmarkPause(b *testing.B) {
	s := startBackupSetup(b)
	var few, many measure.Times
	s.guestLink.unlimited(func() {
		few = s.rent(b, "few").pausesBeside(b, 3_000)
		many = s.rent(b, "many").pausesBeside(b, 300_000)
	})
	row := measure.Row{
		What: "Pause beside 300,000 unchanged files against 3,000", Ours: many.String(), Theirs: "beside 3,000: " + few.String(),
		Ratio: ratio(many.Median(), few.Median()), Goal: measure.Allowing(few.Median(), 500*time.Millisecond),
		Where: fmt.Sprintf("reading the database, and the status of the newest entries; the longest pause is %s", slices.Max(many)),
	}
	backupRows = append(backupRows, row)
	row.Log(b)
}

// pausesBeside returns the longest time between two commits in each of several incremental backups.
func (g *dataGuest) pausesBeside(b *testing.B, files int) (pauses measure.Times) {
	b.Helper()
	const filesPerDir = 1000
	g.fill(b, files/filesPerDir, filesPerDir, 100)
	g.run(b, createDatabase)
	require.NoError(b, g.backUp(b.Context()))
	writer := g.start(writeDatabase)
	query := func(sql string) int64 { return numbers(b, g.run(b, `sqlite3 -cmd '.timeout 10000' db "`+sql+`"`))[0] }
	nextCommit := func() (at int64) {
		now := time.Now().UnixMilli()
		testwait.Until(b, "a commit", func() error {
			if at = query("select coalesce(max(at), 0) from commits"); at < now {
				return errors.New("the last commit is older")
			}
			return nil
		})
		return at
	}
	var begin int64
	for range backupSamples {
		begin = nextCommit()
		require.NoError(b, g.backUp(b.Context()))
		pauses = append(pauses, time.Millisecond*time.Duration(query(fmt.Sprintf(
			"select max(next - at) from (select at, lead(at) over (order by rowid) as next from commits where at between %d and %d)", begin, nextCommit()))))
	}
	g.run(b, "touch /root/stop")
	_, err := writer()
	require.NoError(b, err)
	last, err := lastCommit(b.Context(), g.restore(b))
	require.NoError(b, err)
	require.GreaterOrEqual(b, last, begin, "the time of the last restored commit")
	return pauses
}
