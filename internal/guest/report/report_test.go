package report

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestOnlyAStartWithoutAShutdownIsACrash(t *testing.T) {
	state := t.TempDir()
	begin := func(start string) *Collector { return Begin(Config{State: state, Start: start}) }
	begin("first").End()
	require.Zero(t, begin("second").Report().CrashedAt)
	require.Zero(t, begin("second").Report().CrashedAt, "only the agent has restarted")

	third := begin("third")
	crashedAt := third.Report().CrashedAt
	require.NotZero(t, crashedAt)
	third.End()
	require.True(t, crashedAt.Equal(begin("fourth").Report().CrashedAt), "a restart must not hide the crash, or repeat it")
}

func TestAKillIsDatedOnceAndRemembered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		config := Config{State: t.TempDir(), Start: "first", Kills: filepath.Join(t.TempDir(), "memory.events")}
		count := func(kills string) {
			require.NoError(t, os.WriteFile(config.Kills, []byte("oom_kill_disable 7\noom 9\noom_kill "+kills+"\n"), 0o600))
		}
		count("0")
		c := Begin(config)
		go c.Run(t.Context())
		require.Zero(t, c.Report().KilledAt)

		count("2")
		noticed := time.Now().Add(sampleInterval)
		time.Sleep(time.Hour + time.Second)
		require.True(t, noticed.Equal(c.Report().KilledAt), "the time must not depend on when somebody asks")
		require.True(t, noticed.Equal(Begin(config).Report().KilledAt), "only the agent has restarted")

		config.Start = "second"
		count("0")
		c = Begin(config)
		require.True(t, noticed.Equal(c.Report().KilledAt))
		count("1")
		require.True(t, time.Now().Equal(c.Report().KilledAt), "the count starts again with the guest")
	})
}

func TestOnlyAGuestWithItsOwnDiskReportsIt(t *testing.T) {
	require.Zero(t, Begin(Config{State: t.TempDir()}).Report())
	r := Begin(Config{State: t.TempDir(), Disk: t.TempDir()}).Report()
	require.Positive(t, r.UsedBytes+r.FreeBytes)
}
