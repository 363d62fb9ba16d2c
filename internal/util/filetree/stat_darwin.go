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

// readAttributes returns none, because the ACLs and the attributes of macOS mean nothing to Linux.
func readAttributes(string) map[string]string { return nil }
