package localserver

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// Some kinds of damage to the store make etcd exit the process. The test therefore starts etcd in a
// child process each time.
func TestDamagedStoreNamesTheRemedy(t *testing.T) {
	const storeVariable = "TEST_DAMAGED_STORE"
	if dir := os.Getenv(storeVariable); dir != "" {
		_, err := StartEtcd(t.Context(), dir)
		fmt.Println(err)
		os.Exit(1) // a failed start leaves goroutines behind
	}
	intact := t.TempDir()
	withEtcd(t.Context(), t, intact, func(c *clientv3.Client) {
		for i := range 20 {
			_, err := c.Put(t.Context(), fmt.Sprint(i), strings.Repeat("x", 2000))
			require.NoError(t, err)
		}
	})
	overwrite := func(path string, offset int64, length int) error {
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		if err == nil {
			_, err = f.WriteAt(bytes.Repeat([]byte{0x55}, length), offset)
			_ = f.Close()
		}
		return err
	}
	const log = "data/member/wal/0000000000000000-0000000000000000.wal"
	for name, damage := range map[string]func(dir string) error{
		"header":             func(dir string) error { return overwrite(EtcdDatabase(dir), 0, 8192) },
		"pages":              func(dir string) error { return overwrite(EtcdDatabase(dir), 8192, 1<<20) },
		"truncated database": func(dir string) error { return os.Truncate(EtcdDatabase(dir), 16384) },
		"log":                func(dir string) error { return overwrite(filepath.Join(dir, log), 4000, 64) },
		"missing log":        func(dir string) error { return os.RemoveAll(filepath.Join(dir, filepath.Dir(log))) },
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			require.NoError(t, exec.CommandContext(t.Context(), "cp", "-R", filepath.Join(intact, "data"), dir).Run())
			require.NoError(t, damage(dir))
			child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestDamagedStoreNamesTheRemedy$")
			child.Env = append(os.Environ(), storeVariable+"="+dir)
			out, _ := child.CombinedOutput()
			require.Contains(t, string(out), "is damaged: run infra-apiserver standalone restore")
			require.NotContains(t, string(out), "goroutine ")
		})
	}
}

func TestFullDiskIsNotReportedAsDamage(t *testing.T) {
	require.ErrorContains(t, explainStoreError("store", fmt.Errorf("file resize error: %s", syscall.ENOSPC.Error())), "is full: free some space")
	require.ErrorContains(t, explainStoreError("store", syscall.EROFS), "is read-only or failing")
}

func TestUnusableTemporaryDirectoryIsNotReportedAsDamage(t *testing.T) {
	for _, name := range []string{"a,b", strings.Repeat("d", 110)} {
		dir := filepath.Join(t.TempDir(), name)
		require.NoError(t, os.Mkdir(dir, 0o700))
		t.Setenv("TMPDIR", dir)
		_, err := StartEtcd(t.Context(), dir)
		require.ErrorContains(t, err, "set TMPDIR")
	}
}

// Some shared folders and FUSE file systems support neither sockets nor locks.
func TestUnsuitableFileSystemIsNotReportedAsDamage(t *testing.T) {
	err := &net.OpError{Op: "listen", Net: "unix", Err: os.NewSyscallError("bind", syscall.EOPNOTSUPP)}
	require.ErrorContains(t, explainStoreError("store", err), "cannot use the store")
	require.ErrorContains(t, explainStoreError("store", syscall.EPERM), "cannot use the store")
	require.ErrorContains(t, explainStoreError("store", syscall.ENOLCK), "cannot use the store")
}

func TestUnknownFailureIsNotReportedAsDamage(t *testing.T) {
	err := explainStoreError("store", errors.New("something new"))
	require.ErrorContains(t, err, "start again")
	require.NotContains(t, err.Error(), "is damaged")
}

// The test takes etcd's steps at a start, in an order that a busy machine can cause.
func TestElectionDuringTheReplayOfTheLogSucceeds(t *testing.T) {
	one, log := new(uint64(1)), raft.NewMemoryStorage()
	require.NoError(t, log.ApplySnapshot(&raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{Index: one, Term: one, ConfState: &raftpb.ConfState{Voters: []uint64{1}}}}))
	require.NoError(t, log.Append([]*raftpb.Entry{{Term: one, Index: new(uint64(2))}, {Term: one, Index: new(uint64(3))}}))
	require.NoError(t, log.SetHardState(&raftpb.HardState{Term: one, Commit: new(uint64(3))}))
	node, err := raft.NewRawNode(&raft.Config{
		ID: 1, ElectionTick: 5, HeartbeatTick: 1, Storage: log, MaxSizePerMsg: 1 << 20, MaxInflightMsgs: 1, PreVote: true,
		Logger: etcdserver.NewRaftLoggerZap(newEtcdLogger(t.TempDir())),
	})
	require.NoError(t, err)
	replay := node.Ready()
	require.Len(t, replay.CommittedEntries, 2)
	require.NoError(t, log.Compact(2))
	for range 10 {
		node.Tick()
	}
	node.Advance(replay)
	for node.HasReady() {
		ready := node.Ready()
		require.NoError(t, log.Append(ready.Entries))
		node.Advance(ready)
	}
	require.Equal(t, raft.StateLeader, node.Status().RaftState)
	require.EqualValues(t, 4, node.Status().Applied)
}
