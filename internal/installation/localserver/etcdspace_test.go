package localserver

import (
	"fmt"
	"runtime"
	"strings"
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

func TestEtcdDeletesHistoryBeforeItsQuota(t *testing.T) {
	t.Parallel()
	e, c := startSmallEtcd(t, t.TempDir())
	for range 6 { // Together, the rounds write more than the quota.
		for range testQuota / 4 / testValue {
			_, err := c.Put(t.Context(), "a", strings.Repeat("x", testValue))
			require.NoError(t, err)
		}
		require.Eventually(t, func() bool {
			e.server.Server.Backend().ForceCommit()
			return e.server.Server.Backend().SizeInUse() < testQuota/2+testQuota/8
		}, testwait.Timeout, 50*time.Millisecond)
	}
	require.False(t, e.Usage().AlmostFull())
}

func TestFullEtcdReportsThatAndStartsAgain(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	e, c := startSmallEtcd(t, dir)
	var err error
	for i := 0; err == nil; i++ {
		_, err = c.Put(t.Context(), fmt.Sprint("key", i), strings.Repeat("x", testValue))
	}
	require.ErrorIs(t, err, rpctypes.ErrNoSpace)
	require.Eventually(t, func() bool { return e.Usage().AlmostFull() }, testwait.Timeout, 50*time.Millisecond)
	require.NoError(t, e.Close())

	e, c = startSmallEtcd(t, dir)
	_, err = c.Put(t.Context(), "a", "1")
	require.NoError(t, err, "deleting an Infra begins with a write")
	require.True(t, e.Usage().AlmostFull())
}
