//go:build linux

package system

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"

	"github.com/lima-vm/go-qcow2reader/convert"
	"golang.org/x/sys/unix"

	"socialweb.computer/infra-apiserver/internal/guest/disk"
	"socialweb.computer/infra-apiserver/internal/provider/machine"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
)

// sector is the unit of partition tables, and of the block count in stat(2).
const sector = 512

// systemd is the guest's first process.
const systemd = "/lib/systemd/systemd"

// Import replaces a cloud image with its root file system. It fails unless systemd can run from it.
func Import(ctx context.Context, c machine.Config, path string) error {
	root := path + ".root"
	defer os.Remove(root) //nolint:errcheck // on success, the file has been renamed
	if err := extractRoot(path, root); err != nil {
		return err
	}
	// systemd does not print its version if it is the first process, so the shell must stay.
	if err := probe(ctx, c, root, "/bin/sh", "-c", systemd+" --version; exit"); err != nil {
		return fmt.Errorf("systemd does not run from this image, so a container requires another one, such as Debian's cloud image for %s (%w)", runtime.GOARCH, err)
	}
	if err := atomicfile.Sync(root); err != nil {
		return err
	}
	return os.Rename(root, path)
}

// extractRoot writes the largest partition of a disk image to a sparse file.
func extractRoot(from, to string) (err error) {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close() //nolint:errcheck // only read
	content, err := disk.Open(in)
	if err != nil {
		return err
	}
	p, err := rootPartition(content, content.Size())
	if err != nil {
		return err
	}
	if p.out, err = os.OpenFile(to, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.out.Close()) }()
	if err := p.out.Truncate(p.size); err != nil {
		return err
	}
	// Each guest copies the result, so small buffers leave more holes in it.
	return convert.Convert(p, content, convert.Options{BufferSize: 64 << 10})
}

// partition is a part of a disk, in bytes.
type partition struct {
	start, size int64
	out         *os.File
}

// WriteAt implements io.WriterAt for offsets on the disk. It discards what is outside the partition.
func (p partition) WriteAt(data []byte, offset int64) (int, error) {
	from, to := max(offset, p.start), min(offset+int64(len(data)), p.start+p.size)
	if from >= to {
		return len(data), nil
	}
	if !hasRoom(filepath.Dir(p.out.Name()), 0, filepath.Dir(p.out.Name())) {
		return 0, unix.ENOSPC
	}
	_, err := p.out.WriteAt(data[from-offset:to-offset], from-p.start)
	return len(data), err
}

// rootPartition returns the largest partition in a GPT or an MBR, or the whole disk if it has no partitions.
func rootPartition(image io.ReaderAt, size int64) (partition, error) {
	const gptEntries, gptEnd, mbrEntries, mbrEnd = 2 * sector, 34 * sector, 446, 510
	head, le := make([]byte, gptEnd), binary.LittleEndian
	if _, err := image.ReadAt(head, 0); err != nil {
		return partition{}, errors.New("the file is not a disk image: use a cloud image in qcow2 format")
	}
	root := partition{}
	consider := func(start, sectors uint64) {
		if limit := uint64(size / sector); start < limit && sectors <= limit-start && int64(sectors)*sector > root.size {
			root = partition{start: int64(start) * sector, size: int64(sectors) * sector}
		}
	}
	switch {
	case string(head[sector:sector+8]) == "EFI PART":
		for entry := range slices.Chunk(head[gptEntries:], 128) {
			consider(le.Uint64(entry[32:]), le.Uint64(entry[40:])-le.Uint64(entry[32:])+1)
		}
	case le.Uint16(head[mbrEnd:]) == 0xaa55:
		for entry := range slices.Chunk(head[mbrEntries:mbrEnd], 16) {
			consider(uint64(le.Uint32(entry[8:])), uint64(le.Uint32(entry[12:])))
		}
	default:
		root.size = size
	}
	const magicOffset = 1080
	magic := make([]byte, 2)
	if _, err := image.ReadAt(magic, root.start+magicOffset); err != nil || le.Uint16(magic) != unix.EXT4_SUPER_MAGIC {
		return partition{}, errors.New("the image's largest partition is not ext4, which a container requires: use a cloud image of Debian or Ubuntu in qcow2 format")
	}
	return root, nil
}
