//go:build linux

package disk

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/lima-vm/go-qcow2reader/convert"
	"github.com/lima-vm/go-qcow2reader/image"
	"github.com/lima-vm/go-qcow2reader/image/qcow2"
	"github.com/lima-vm/go-qcow2reader/image/raw"
	"golang.org/x/sys/unix"

	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
)

// machineDisk is the file name at which KubeVirt expects the disk on a file system volume.
const machineDisk = "disk.img"

// WriteImage converts a qcow2 or raw image to a raw disk on a volume. The image must be the only
// file in the source directory. WriteImage does nothing if the disk exists, and starts over if an
// earlier conversion was interrupted. The argument size is the requested size of the disk in bytes.
// It is capped at the volume's free space, but the disk is never smaller than the image.
func WriteImage(from, volume string, size int64) error {
	path := filepath.Join(volume, machineDisk)
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	files, err := os.ReadDir(from)
	if err != nil {
		return fmt.Errorf("the image is not a containerDisk: %w", err)
	}
	if len(files) != 1 {
		return fmt.Errorf("the image is not a containerDisk: %s has %d files, not one", from, len(files))
	}
	source, err := os.Open(filepath.Join(from, files[0].Name()))
	if err != nil {
		return err
	}
	defer source.Close() //nolint:errcheck // only read
	content, err := Open(source)
	if err != nil {
		return fmt.Errorf("%s: %w", source.Name(), err)
	}
	if err := os.Remove(path + ".new"); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	free, err := freeBytes(volume)
	if err != nil {
		return err
	}
	if err := writeDisk(path+".new", content, max(content.Size(), min(size, free)&^(1<<20-1))); err != nil {
		return err
	}
	if err := os.Rename(path+".new", path); err != nil {
		return err
	}
	return atomicfile.Sync(volume)
}

// Open opens a disk image. It rejects an image that has a backing file. Such an image could expose
// any file in the container by naming it as the backing file.
func Open(f *os.File) (image.Image, error) {
	disk, err := qcow2.Open(f, func(io.ReaderAt, image.Type) (image.Image, error) {
		return &raw.Raw{}, errors.New("disks with a backing file are not supported")
	})
	if errors.Is(err, image.ErrWrongType) {
		return raw.Open(f)
	}
	if err == nil {
		err = disk.Readable()
	}
	return disk, err
}

// freeBytes returns the free space of a volume, minus a reserve for the file system's metadata.
func freeBytes(volume string) (int64, error) {
	var s unix.Statfs_t
	if err := unix.Statfs(volume, &s); err != nil {
		return 0, &fs.PathError{Op: "statfs", Path: volume, Err: err}
	}
	free := int64(s.Bavail) * s.Bsize
	return free - free/64, nil
}

func writeDisk(path string, content image.Image, size int64) (err error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if err := convert.Convert(f, content, convert.Options{Workers: 2}); err != nil {
		return err
	}
	if err := f.Truncate(size); err != nil {
		return err
	}
	return f.Sync()
}
