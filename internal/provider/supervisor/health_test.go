package supervisor

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	clocktesting "k8s.io/utils/clock/testing"

	"socialweb.computer/infra-apiserver/internal/util/freespace"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

func TestAGuestWaitsForSpaceWithoutABackoff(t *testing.T) {
	w := newWorld(t)
	var free atomic.Int64
	space := func(string) (freespace.Space, error) {
		return freespace.Space{Total: 100 << 30, Free: free.Load()}, nil
	}
	p := w.provider(stopping, func(c *Config) {
		c.space, c.shortage = space, func(string) (int64, error) { return 1<<30 - free.Load(), nil }
	})
	defer w.close(p)
	for range 3 {
		code, refused := provider.CodeOf(apply(t, p, deployment(), 1))
		require.Equal(t, provider.CodeHostDiskFull, code)
		require.False(t, refused, "the call must be retried")
	}
	require.Empty(t, w.processes())
	require.Zero(t, w.observe(p).Guests[0].NotBefore)

	free.Store(800 << 20) // This is enough to run a guest, but less than the reserve.
	require.NoError(t, apply(t, p, deployment(), 1))
	w.await(p, v1alpha1.GuestRunning)
	problems := p.Health(t.Context(), nil)
	require.Len(t, problems, 1)
	require.Equal(t, provider.CodeHostDiskFull, problems[0].Code)
	require.Contains(t, problems[0].Message, "1025 MiB")

	free.Store(2 << 30)
	require.Empty(t, p.Health(t.Context(), nil))
}

func TestErrorsOfTheVolumeHaveTheirOwnCodes(t *testing.T) {
	w := newWorld(t)
	p := w.provider()
	defer w.close(p)
	for errno, want := range map[syscall.Errno]string{
		syscall.ENOSPC: provider.CodeHostDiskFull, syscall.EDQUOT: provider.CodeHostDiskFull, syscall.EROFS: provider.CodeHostDiskReadOnly, syscall.EIO: provider.CodeFailed,
	} {
		code, _ := provider.CodeOf(p.withLedger(t.Context(), ref, 1, func(deploymentDir, *provider.Ledger) error {
			return errors.Join(&fs.PathError{Op: "write", Err: errno})
		}))
		require.Equal(t, want, code, errno.Error())
	}
}

func TestHealthReportsAMissingSandboxUntilItWorks(t *testing.T) {
	w, clock := newWorld(t), clocktesting.NewFakePassiveClock(time.Now())
	agent := filepath.Join(t.TempDir(), "agent")
	require.NoError(t, os.WriteFile(agent, []byte("#!/bin/sh\ntest -e \"$0.fixed\" && exit\necho allow user namespaces\nexit 78\n"), 0o700))
	p := w.provider(func(c *Config) { c.Agent, c.Clock = agent, clock })
	defer w.close(p)
	require.Equal(t, []provider.Problem{{Code: provider.CodeSandboxUnavailable, Message: "allow user namespaces"}}, p.Health(t.Context(), nil))
	require.NoError(t, os.WriteFile(agent+".fixed", nil, 0o600))
	clock.SetTime(clock.Now().Add(recheckInterval))
	require.Empty(t, p.Health(t.Context(), nil))
}

func TestAResumptionBetweenTwoPollsIsNotified(t *testing.T) {
	p, paused := &Provider{watches: map[string]*watch{"guest": {}}}, Report{Paused: provider.CodeHostDiskFull}
	require.True(t, p.noteReport("guest", paused, true))
	p.noteReport("guest", Report{}, false)
	require.True(t, p.noteReport("guest", paused, true), "the second pause must be reported, because Observe saw the guest resume")
	require.False(t, p.noteReport("guest", paused, true))
}
