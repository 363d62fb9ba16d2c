package filetree

import (
	"io/fs"
	"syscall"
)

func addSystemFields(f *File, info fs.FileInfo) inode {
	stat := info.Sys().(*syscall.Stat_t)
	f.UID, f.GID = int(stat.Uid), int(stat.Gid)
	f.ChangeTime = stat.Ctim.Nano()
	if stat.Nlink < 2 {
		return inode{}
	}
	return inode{stat.Dev, stat.Ino}
}
