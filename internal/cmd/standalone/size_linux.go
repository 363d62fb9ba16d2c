package standalone

import (
	"errors"

	"golang.org/x/sys/unix"
)

// machineSize returns the machine's memory and the free space of a directory's disk, in bytes.
func machineSize(dir string) (memory, freeDisk int64, err error) {
	var system unix.Sysinfo_t
	var disk unix.Statfs_t
	err = errors.Join(unix.Sysinfo(&system), unix.Statfs(dir, &disk))
	return int64(system.Totalram) * int64(system.Unit), int64(disk.Bavail) * disk.Bsize, err
}
