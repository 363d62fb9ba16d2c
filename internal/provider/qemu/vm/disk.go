package vm

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
)

const (
	overlayDisk = "disk.qcow2"
	rawDisk     = "disk.raw"
	// baseLink is a symbolic link to the overlay's base image.
	baseLink = "base.qcow2"
)

// makeDisk creates the machine's disk atomically. An existing disk is not changed.
func (m *Machine) makeDisk(ctx context.Context, dir string) error {
	path, create := m.diskPath(dir), m.makeRaw
	if m.Image != "" {
		create = m.makeOverlay
	}
	_, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) {
		if err = create(ctx, path+".new"); err == nil {
			err = os.Rename(path+".new", path)
		}
	}
	if err == nil && m.Image != "" {
		err = linkBase(dir)
	}
	if err != nil {
		return fmt.Errorf("disk: %w", err)
	}
	return nil
}

// makeOverlay creates a disk on top of the image, and the firmware that the image requires.
func (m *Machine) makeOverlay(ctx context.Context, path string) error {
	image, err := readHeader(m.Image)
	if err != nil {
		return err
	}
	dir := filepath.Dir(path)
	for _, name := range []string{baseLink, firmwareVars} { // an interrupted attempt may have used another image
		if err := os.RemoveAll(filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	if err := installFirmware(ctx, m.Image, dir); err != nil {
		return err
	}
	return run(ctx, "qemu-img", "create", "-q", "-f", "qcow2", "-F", "qcow2", "-b", m.Image, path, fmt.Sprint(max(m.Disk, image.size)))
}

// makeRaw creates an empty file system with enough space for the unpacked initrd and the agent.
func (m *Machine) makeRaw(ctx context.Context, path string) error {
	initrd, err := os.Stat(m.Initrd)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	if err := errors.Join(f.Truncate(max(m.Disk, (4*initrd.Size()>>20+48)<<20)), f.Close()); err != nil {
		return err
	}
	return run(ctx, "mke2fs", "-q", "-F", "-t", "ext4", "-L", "root", path)
}

// linkBase reads the path of the base image from the overlay's header, and creates baseLink with
// that target. It must run before QEMU starts. QEMU can change the header, so the header cannot be
// trusted once QEMU has run.
func linkBase(dir string) error {
	base, err := Base(dir)
	if err != nil {
		return err
	}
	if err := os.Symlink(base, filepath.Join(dir, baseLink)); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return atomicfile.Sync(dir)
}

// Base returns the path of the image that the disk in a guest's directory depends on, or "" if there is none.
func Base(dir string) (string, error) {
	base, err := os.Readlink(filepath.Join(dir, baseLink))
	if !errors.Is(err, fs.ErrNotExist) {
		return base, err
	}
	h, err := readHeader(filepath.Join(dir, overlayDisk))
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return h.backing, err
}

// header contains the size of a qcow2 disk in bytes, and the path of the disk's base image.
type header struct {
	size    int64
	backing string
}

// readHeader reads the header of a qcow2 file. Unlike qemu-img, it works while QEMU uses the file.
func readHeader(path string) (header, error) {
	f, err := os.Open(path)
	if err != nil {
		return header{}, err
	}
	defer f.Close() //nolint:errcheck // only read
	var h struct {
		Magic                      [4]byte
		Version                    uint32
		BackingOffset              int64
		BackingLength, ClusterBits uint32
		Size                       int64
	}
	if err := binary.Read(f, binary.BigEndian, &h); err != nil || string(h.Magic[:]) != "QFI\xfb" || h.BackingLength > 1023 {
		return header{}, errors.Join(fmt.Errorf("%s is not in qcow2 format", path), err)
	}
	backing, err := io.ReadAll(io.NewSectionReader(f, h.BackingOffset, int64(h.BackingLength)))
	return header{h.Size, string(backing)}, err
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
