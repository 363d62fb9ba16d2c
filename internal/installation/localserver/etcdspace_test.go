package localserver

import (
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

func TestEtcdStartsWritableAfterItsQuota(t *testing.T) {
	dir := t.TempDir()
	for range 2 { // The second time, there is no history to delete.
		e, err := StartEtcd(t.Context(), dir)
		require.NoError(t, err)
		_, err = e.server.Server.Alarm(t.Context(), &etcdserverpb.AlarmRequest{
			Action: etcdserverpb.AlarmRequest_ACTIVATE, Alarm: etcdserverpb.AlarmType_NOSPACE, MemberID: uint64(e.server.Server.MemberID()),
		})
		require.NoError(t, err)
		require.NoError(t, e.Close())
	}
	withEtcd(t.Context(), t, dir, func(c *clientv3.Client) {
		_, err := c.Put(t.Context(), "a", "1")
		require.NoError(t, err)
	})
}

func TestEtcdForgetsOldWrites(t *testing.T) {
	const writes, size = 600, 100_000
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	dir, before := t.TempDir(), heap()
	for _, n := range []int{writes, 1} {
		withEtcd(t.Context(), t, dir, func(c *clientv3.Client) {
			for range n {
				_, err := c.Put(t.Context(), "a", strings.Repeat("x", size))
				require.NoError(t, err)
			}
			require.Less(t, heap()-before, int64(writes*size/2), "bytes on the heap after %d writes", n)
		})
	}
}

const (
	testQuota = 32 << 20
	testValue = 256 << 10
)

func startSmallEtcd(t *testing.T, dir string) (*Etcd, *clientv3.Client) {
	t.Helper()
	e, err := startEtcd(t.Context(), dir, testQuota)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, e.Close()) })
	client := e.Client()
	return e, client
}

// startUncheckedEtcd leaves the checks of the size to the test, so that no write overlaps a check.
func startUncheckedEtcd(t *testing.T) (*Etcd, *clientv3.Client) {
	t.Helper()
	e, c := startSmallEtcd(t, t.TempDir())
	e.stop()
	e.running.Wait()
	return e, c
}

// writeHistory overwrites one key until it has written the given number of bytes.
func writeHistory(t *testing.T, e *Etcd, c *clientv3.Client, bytes int) {
	t.Helper()
	for range bytes / testValue {
		_, err := c.Put(t.Context(), "a", strings.Repeat("x", testValue))
		require.NoError(t, err)
	}
	e.server.Server.Backend().ForceCommit()
}

func TestEtcdDeletesHistoryBeforeItsQuota(t *testing.T) {
	t.Parallel()
	e, c := startUncheckedEtcd(t)
	check := e.spaceCheck(t.Context())
	for range 16 { // Together, the rounds write twice the quota.
		writeHistory(t, e, c, testQuota/8)
		check()
		require.False(t, e.Usage().AlmostFull())
	}
}

func TestEtcdDoesNotCountHistoryThatAReaderHolds(t *testing.T) {
	t.Parallel()
	e, c := startUncheckedEtcd(t)
	writeHistory(t, e, c, testQuota/4*3+testValue)
	reader := e.server.Server.Backend().ConcurrentReadTx()
	var freeing sync.WaitGroup
	defer freeing.Wait()
	defer reader.RUnlock() // The file can shrink only after this.
	freeing.Go(e.spaceCheck(t.Context()))
	require.Eventually(t, func() bool { return e.Usage().Live > 0 }, testwait.Timeout, 10*time.Millisecond)
	require.False(t, e.Usage().AlmostFull(), "%+v", e.Usage())
}

func TestFullEtcdReportsThatAndStartsAgain(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	e, c := startSmallEtcd(t, dir)
	var err error
	key := 0
	// A refusal can be temporary, because the quota also counts free pages until the file shrinks.
	require.Eventually(t, func() bool {
		for err = nil; err == nil; key++ {
			_, err = c.Put(t.Context(), fmt.Sprint("key", key), strings.Repeat("x", testValue))
		}
		return e.Usage().AlmostFull()
	}, testwait.Timeout, 100*time.Millisecond)
	require.ErrorIs(t, err, rpctypes.ErrNoSpace)
	require.NoError(t, e.Close())

	e, c = startSmallEtcd(t, dir)
	_, err = c.Put(t.Context(), "a", "1")
	require.NoError(t, err, "deleting an Infra begins with a write")
	require.True(t, e.Usage().AlmostFull())
}
