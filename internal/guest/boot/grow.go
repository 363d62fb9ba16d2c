//go:build linux

package boot

import (
	"io"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// ext4Resize is the request EXT4_IOC_RESIZE_FS, whose argument points to the new number of blocks.
const ext4Resize = 0x40086610

// growFileSystem makes a mounted ext4 file system fill its device, which the host may have enlarged.
func growFileSystem(device, mountPoint string) error {
	disk, err := os.Open(device)
	if err != nil {
		return err
	}
	defer disk.Close() //nolint:errcheck // only read
	size, err := disk.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	dir, err := os.Open(mountPoint)
	if err != nil {
		return err
	}
	defer dir.Close() //nolint:errcheck // only read
	var fs unix.Statfs_t
	if err := unix.Fstatfs(int(dir.Fd()), &fs); err != nil {
		return err
	}
	blocks := uint64(size) / uint64(fs.Bsize)
	//nolint:gosec // the kernel reads the number during the call
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, dir.Fd(), ext4Resize, uintptr(unsafe.Pointer(&blocks))); errno != 0 {
		return errno
	}
	return nil
}
