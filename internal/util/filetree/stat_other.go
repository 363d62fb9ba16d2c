//go:build !linux && !darwin

package filetree

import (
	"archive/tar"
	"io/fs"
	"runtime"
)

func addSystemFields(f *File, info fs.FileInfo) inode {
	if header, err := tar.FileInfoHeader(info, ""); err == nil {
		f.UID, f.GID = header.Uid, header.Gid
	}
	if runtime.GOOS == "windows" && !f.Mode.IsDir() { // Docker makes every file executable there. MySQL ignores a file that all can write.
		f.Mode = f.Mode.Type() | 0o755
	}
	return inode{}
}

func countHoles(string, int64) int64 { return 0 }

func readAttributes(string) map[string]string { return nil }
