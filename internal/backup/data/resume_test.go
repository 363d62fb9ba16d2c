//go:build linux

package data_test

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/backup/data"
	"socialweb.computer/infra-apiserver/internal/backup/transfer"
)

func TestHookCalls(t *testing.T) {
	t.Parallel()
	m, r := newMachine(t), newRepo(t)
	m.write("/srv/file", nil)
	require.False(t, m.backup(r, "/srv").HasHook)
	m.hook("echo $INFRA_BACKUP >>calls")
	m.program(data.ResumeHook, "echo resume >>calls; test ! -e broken")
	calls := func() string {
		content, _ := os.ReadFile(m.path("/calls"))
		m.write("/calls", nil)
		return strings.Join(strings.Fields(string(content)), " ")
	}
	unfence := func() { m.session(func(s *transfer.Session) { require.NoError(t, s.Unfence(t.Context())) }) }
	final := func(path string) error {
		o := options(path)
		o.Fence, o.Required = true, o.Paths
		_, err := m.tryBackup(r, o)
		return err
	}

	require.True(t, m.backup(r, "/srv").HasHook)
	unfence()
	require.Equal(t, "regular", calls())

	require.ErrorIs(t, final("/missing"), transfer.ErrPathMissing)
	require.Equal(t, "final resume", calls(), "a failure before the fence")

	require.NoError(t, final("/srv"))
	require.Error(t, final("/missing"))
	require.Equal(t, "final", calls(), "a failure behind the fence")
	m.fence = ""
	unfence()
	unfence()
	require.Equal(t, "resume", calls(), "a restart has removed the fence")

	m.fence = "fence-1"
	require.NoError(t, final("/srv"))
	require.Empty(t, calls(), "the fence precedes the backup")
	m.write("/broken", nil)
	unfence()
	require.Contains(t, m.backup(r, "/srv").Warning, "/etc/infra/resume failed: exit status 1")
	require.Equal(t, "resume resume regular", calls(), "the resume hook fails")
	err := final("/missing")
	require.ErrorIs(t, err, transfer.ErrPathMissing)
	require.ErrorContains(t, err, "/etc/infra/resume failed")
}

// A final backup is killed or loses its connection before the fence. The resume hook must start a
// service that outlives the session, and that the next fence stops.
func TestResumeAfterLostSession(t *testing.T) {
	t.Parallel()
	for name, hook := range map[string]string{"killed": "kill -KILL $PPID", "disconnected": "head -c 8M /dev/urandom >/srv/dump"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g, r := startSandbox(t), newRepo(t)
			g.run(`mkdir -p /srv /etc/infra; cd /etc/infra; printf '#!/bin/sh\n` + hook + `\n' >before-backup
				printf '#!/bin/sh\nwhile echo output; do touch /tmp/alive; sleep 0.05; done &\necho $! >/tmp/service\n' >resume; chmod +x *`)
			s, o := g.session(), options("/srv")
			o.Fence = true
			r.wrap = func(store transfer.Store) transfer.Store { return onSave{store, func() error { return os.ErrClosed }} }
			_, err := r.save(s, o)
			require.Error(t, err)
			if name == "killed" {
				s = g.session()
				require.NoError(t, s.Unfence(t.Context()))
				_ = s.Close()
			}
			g.await("the session to end", "test -s /tmp/service && ! grep -qa 'infra-guest.dat[a]' /proc/[0-9]*/cmdline")
			for range 2 {
				g.run("rm -f /tmp/alive")
				g.await("the service", "test -e /tmp/alive")
			}
			_, err = g.session().Fence(t.Context(), o.Paths)
			require.NoError(t, err)
			require.Equal(t, "T", g.run("cut -d' ' -f3 /proc/$(cat /tmp/service)/stat"))
		})
	}
}

func TestFinalBackupHasWhatServicesSaveAtShutdown(t *testing.T) {
	t.Parallel()
	m, r := newMachine(t), newRepo(t)
	m.write("/srv/state", nil)
	m.onStop = func() error {
		require.False(t, m.Fenced(), "a fenced service cannot shut down")
		m.write("/srv/state", []byte("saved"))
		return errors.New("another unit hangs")
	}
	require.Zero(t, m.backup(r, "/srv").Size, "a regular backup stops nothing")

	o := options("/srv")
	o.Fence = true
	final, err := m.tryBackup(r, o)
	require.NoError(t, err)
	require.EqualValues(t, len("saved"), final.Size)
	require.Contains(t, final.Warning, "another unit hangs")
	require.True(t, m.stopped)

	m.session(func(s *transfer.Session) { require.NoError(t, s.Unfence(t.Context())) })
	require.False(t, m.stopped)
}

// A hook that writes a dump fails once its server has stopped, so it must not run again.
func TestProgramsStayStoppedBetweenLastBackups(t *testing.T) {
	t.Parallel()
	m, r := newMachine(t), newRepo(t)
	m.write("/srv/file", nil)
	m.hook("echo $INFRA_BACKUP >>calls")
	m.program(data.ResumeHook, "echo resume >>calls")
	o := options("/srv")
	o.Shutdown = true
	for _, o.Fence = range []bool{false, false, true} {
		_, err := m.tryBackup(r, o)
		require.NoError(t, err)
		require.True(t, m.stopped)
		require.Equal(t, o.Fence, m.Fenced())
	}
	calls, err := os.ReadFile(m.path("/calls"))
	require.NoError(t, err)
	require.Equal(t, "final\n", string(calls))
}

// The hook and the user data would otherwise each start the service.
func TestTheResumeHookRunsAfterARestart(t *testing.T) {
	t.Parallel()
	m, r := newMachine(t), newRepo(t)
	m.write("/srv/file", nil)
	m.program(data.ResumeHook, "touch resumed")
	o := options("/srv")
	o.Fence, m.restarts, m.restartErr = true, true, errors.New("the disk is full")
	_, err := m.tryBackup(r, o)
	require.NoError(t, err)
	for range 2 {
		m.session(func(s *transfer.Session) { require.ErrorContains(t, s.Unfence(t.Context()), "the disk is full") })
	}

	m.restartErr = nil
	m.session(func(s *transfer.Session) { require.ErrorIs(t, s.Unfence(t.Context()), transfer.ErrRestarting) })
	require.NoFileExists(t, m.path("/resumed"))
	m.session(func(s *transfer.Session) { require.NoError(t, s.Unfence(t.Context())) })
	require.FileExists(t, m.path("/resumed"))
}
