//go:build linux

package system

import (
	"bytes"
	"encoding/binary"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"socialweb.computer/infra-apiserver/internal/provider/machine"
)

func TestDelegatedIDsAreAvoided(t *testing.T) {
	const lines = "alice:100000:65536\n\nbroken\ncontainers:2147483647:4194306\n"
	for i, want := range []bool{true, true, false} {
		require.Equal(t, want, delegated(lines, firstRange+i*rangeSize), "range %d", i)
	}
	require.Less(t, firstRange+ranges*rangeSize, math.MaxUint32)
}

func TestGroupsFollowTheHostsHierarchy(t *testing.T) {
	host := func(file, controllers string) string {
		root := t.TempDir()
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(root, file)), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(root, file), []byte(controllers), 0o600))
		return root
	}
	root := host("cgroup.controllers", "cpuset cpu io memory pids\n")
	g, err := locateGroups(root, "0::/machine.slice/helper.scope\n", "7")
	require.NoError(t, err)
	require.Equal(t, []string{root + "/infra-container/7"}, g.all())

	root = host("unified/cgroup.controllers", "")
	g, err = locateGroups(root, "4:memory:/session\n3:cpu,cpuacct:/\n2:pids:/\n1:name=systemd:/\n0::/\n", "7")
	require.NoError(t, err)
	require.ElementsMatch(t, []string{
		root + "/unified/infra-container/7", root + "/memory/session/infra-container/7", root + "/cpu/infra-container/7", root + "/pids/infra-container/7",
	}, g.all())

	_, err = locateGroups(host("cgroup.controllers", "cpuset cpu io pids\n"), "0::/\n", "7")
	require.ErrorContains(t, err, "add cgroup_enable=memory to its command line")
}

func TestTheLargestPartitionIsTheRoot(t *testing.T) {
	const size = 1 << 20
	le := binary.LittleEndian
	gpt, mbr, whole := make([]byte, size), make([]byte, size), make([]byte, size)
	copy(gpt[sector:], "EFI PART")
	le.PutUint16(mbr[510:], 0xaa55)
	for i, p := range [][2]uint32{{40, 60}, {100, 1000}, {1100, 1 << 30}} { // The last one does not fit the disk.
		le.PutUint64(gpt[2*sector+128*i+32:], uint64(p[0]))
		le.PutUint64(gpt[2*sector+128*i+40:], uint64(p[0]+p[1]-1))
		le.PutUint32(mbr[446+16*i+8:], p[0])
		le.PutUint32(mbr[446+16*i+12:], p[1])
	}
	for name, c := range map[string]struct {
		image []byte
		want  partition
	}{
		"GPT": {gpt, partition{start: 100 * sector, size: 1000 * sector}}, "MBR": {mbr, partition{start: 100 * sector, size: 1000 * sector}},
		"no table": {whole, partition{size: size}},
	} {
		_, err := rootPartition(bytes.NewReader(c.image), size)
		require.ErrorContains(t, err, "is not ext4", name)
		le.PutUint16(c.image[c.want.start+1080:], unix.EXT4_SUPER_MAGIC)
		got, err := rootPartition(bytes.NewReader(c.image), size)
		require.NoError(t, err, name)
		require.Equal(t, c.want, got, name)
	}
}

// fakeGroups returns groups in a temporary directory, in which the given files cannot be written.
func fakeGroups(t *testing.T, missing ...string) *groups {
	g := &groups{Unified: filepath.Join(t.TempDir(), "7")}
	require.NoError(t, os.Mkdir(g.Unified, 0o700))
	for _, name := range missing {
		require.NoError(t, os.Mkdir(filepath.Join(g.Unified, name), 0o700))
	}
	return g
}

func TestAGuestRequiresTheSwapLimitIfTheHostHasSwap(t *testing.T) {
	spec := &machine.Spec{CPUs: 1, Memory: 1 << 30}
	require.ErrorContains(t, fakeGroups(t, "memory.swap.max").limit(spec, true), "use a kernel that supports memory.swap.max")
	require.NoError(t, fakeGroups(t, "memory.swap.max").limit(spec, false))
}

func TestTheUnwrittenDataOfAllGuestsCounts(t *testing.T) {
	for version, stat := range map[string]string{
		"v2": "anon 9\nfile_dirty 100\nfile_writeback 20\n", "v1": "dirty 0\nwriteback 0\ntotal_dirty 100\ntotal_writeback 20\n",
	} {
		g := fakeGroups(t)
		require.NoError(t, os.WriteFile(g.Unified+"/memory.stat", []byte("file_dirty 1\n"), 0o600))
		require.NoError(t, os.WriteFile(filepath.Dir(g.Unified)+"/memory.stat", []byte(stat), 0o600))
		require.Equal(t, int64(100+20), g.dirtyBytesOfAll(), version)
	}
}

func TestARebootLoopIsDelayed(t *testing.T) {
	var backoff rebootBackoff
	var seconds []float64
	for range 10 {
		seconds = append(seconds, backoff.after(time.Second).Seconds())
	}
	require.Equal(t, []float64{0, 0, 0, 2, 4, 8, 16, 32, 60, 60}, seconds)
	require.Zero(t, backoff.after(steadyRun))
	require.Zero(t, backoff.after(time.Second))
}

func TestOnlyADirectoryIsAMountPoint(t *testing.T) {
	for _, name := range []string{"/dev", "/proc", "/run", "/sys"} {
		root := t.TempDir()
		require.NoError(t, checkMountPoints(root), "crun creates a missing directory")
		require.NoError(t, os.Symlink(t.TempDir(), root+name))
		require.ErrorContains(t, checkMountPoints(root), name+" on the guest's disk is not a directory")
	}
}

func TestAllGuestsTogetherLeaveMemoryForTheHost(t *testing.T) {
	g := fakeGroups(t)
	require.NoError(t, os.WriteFile(g.Unified+"/../memory.max", nil, 0o600))
	require.NoError(t, g.limitMemoryOfAll())
	text, err := os.ReadFile(g.Unified + "/../memory.max")
	require.NoError(t, err)
	limit, err := strconv.ParseUint(string(text), 10, 64)
	require.NoError(t, err)
	var host unix.Sysinfo_t
	require.NoError(t, unix.Sysinfo(&host))
	require.LessOrEqual(t, limit, host.Totalram-768<<20)
	require.GreaterOrEqual(t, limit, host.Totalram/2)
}
