package filetree

import (
	"io/fs"
	"syscall"
)

func addSystemFields(f *File, info fs.FileInfo) inode {
	stat := info.Sys().(*syscall.Stat_t)
	f.UID, f.GID = int(stat.Uid), int(stat.Gid)
	f.ChangeTime = stat.Ctimespec.Nano()
	if stat.Nlink < 2 {
		return inode{}
	}
	return inode{uint64(stat.Dev), stat.Ino}
}

// readACL does nothing, because the lists of macOS name users that no guest has, and do not change the mode.
func readACL(string, *File) {}
