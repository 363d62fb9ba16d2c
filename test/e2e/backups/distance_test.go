//go:build e2e

package backups

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRecoverALongHistoryFromASlowAndFailingBucket(t *testing.T) {
	t.Parallel()
	const snapshots = 400
	m := newOwnMachine(t)
	m.bucket.SetDelay(0)
	m.createDatabase("db", "", snapshots)
	rows := strings.Count(m.plugin("exec", "db", "--", "sqlite3", "/srv/db/db", "select id from items"), "\n")
	want, restic := m.digest("db", rows), m.restic("db")

	m.bucket.SetDelay(300 * time.Millisecond)
	m.bucket.SetFailureShare(0.05)
	m.lose()
	began := time.Now()
	require.Contains(t, m.recoverAll(), "db is ready")
	t.Logf("The recovery took %s, and %d requests failed.", time.Since(began), m.bucket.Failures())
	require.Positive(t, m.bucket.Failures())
	require.Equal(t, want, m.digest("db", rows))
	m.plugin("backup", "db")

	m.Stop() // The check takes no lock, so no prune may run beside it.
	m.bucket.SetDelay(0)
	m.bucket.SetFailureShare(0)
	require.Greater(t, len(strings.Fields(restic.Run(t, "list", "snapshots", "--no-lock"))), snapshots)
	restic.Check(t)
}

// failForAMinute begins an outage of the bucket.
func (m *ownMachine) failForAMinute() {
	m.bucket.SetFailureShare(1)
	end := time.AfterFunc(time.Minute, func() { m.bucket.SetFailureShare(0) })
	m.t.Cleanup(func() { end.Stop() })
}

func TestAMinuteOf503sIsOnlyADelay(t *testing.T) {
	t.Parallel()
	for name, run := range map[string]func(*testing.T, *ownMachine){
		"backup": func(_ *testing.T, m *ownMachine) {
			m.failForAMinute()
			m.plugin("backup", "db")
		},
		"plan": func(_ *testing.T, m *ownMachine) {
			m.lose()
			m.failForAMinute()
			m.recoverAll()
		},
		"restore": func(t *testing.T, m *ownMachine) {
			m.lose()
			m.bucket.SetDelay(300 * time.Millisecond) // The restore must not end before the outage begins.
			command := m.Command(t.Context(), "infra", "recover", "--key", m.key, "--old-installation-is-off")
			command.Stdout, command.Stderr = t.Output(), t.Output()
			require.NoError(t, command.Start())
			t.Cleanup(func() { _ = command.Wait() }) // After a failure, the output must end before the test does.
			m.Await("computecontracts", ".items[*].status.winner", m.Account.DID)
			m.failForAMinute()
			require.NoError(t, command.Wait())
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newOwnMachine(t)
			m.createDatabase("db", "", 3)
			want := m.digest("db", 3)
			run(t, m)
			require.Positive(t, m.bucket.Failures())
			require.Equal(t, want, m.digest("db", 3))
		})
	}
}
