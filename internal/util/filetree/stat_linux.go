package filetree

import (
	"io/fs"
	"syscall"

	"golang.org/x/sys/unix"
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

func readACL(local string, f *File) {
	if size, _ := unix.Lgetxattr(local, accessACL, nil); size > 0 { // Most files and some file systems have none.
		list := make([]byte, size)
		_, _ = unix.Lgetxattr(local, accessACL, list) // Zeros change no mode.
		f.applyACL(list)
	}
	if f.Mode.IsDir() {
		size, _ := unix.Lgetxattr(local, defaultACL, nil) // as above
		f.ACL = f.ACL || size > 0
	}
}
