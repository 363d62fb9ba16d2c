package standalone

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// machineSize returns the machine's memory and the free space of a directory's disk, in bytes.
func machineSize(dir string) (memory, freeDisk int64, err error) {
	var system unix.Sysinfo_t
	var disk unix.Statfs_t
	err = errors.Join(unix.Sysinfo(&system), unix.Statfs(dir, &disk))
	return int64(system.Totalram) * int64(system.Unit), int64(disk.Bavail) * disk.Bsize, err
}

// diskSpace returns the size and the free space of a directory's disk, in bytes.
func diskSpace(dir string) (total, free int64, err error) {
	var disk unix.Statfs_t
	err = unix.Statfs(dir, &disk)
	return int64(disk.Blocks) * disk.Bsize, int64(disk.Bavail) * disk.Bsize, err
}

// allocate reserves the first size bytes of a file, without changing its length or content.
func allocate(f *os.File, size int64) error {
	return unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, size)
}
