package vm

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// initrd is recreated at each start. It contains the image's initrd, followed by a separate archive with the agent
// and its seed. The kernel unpacks the second archive over the first.
const initrd = "initrd"

// kernel is a copy of the image's kernel. The machine's user may not be allowed to read the
// original.
const kernel = "vmlinuz"

// These are the paths of the agent and of its seed inside the initrd. The agent runs as the first
// process.
const (
	initPath = "init"
	seedPath = "infra-seed"
)

func (m *Machine) makeInitrd(dir, agent string) (err error) {
	program, err := os.ReadFile(agent)
	if err != nil {
		return err
	}
	meta, err := os.ReadFile(filepath.Join(dir, "seed", "meta-data"))
	if err != nil {
		return err
	}
	size, err := m.copyImage(dir)
	if err != nil {
		return err
	}
	out, err := os.OpenFile(filepath.Join(dir, initrd), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, out.Close()) }()
	var own bytes.Buffer
	own.Write(make([]byte, (4-size%4)%4)) // each archive begins at a multiple of 4
	writeArchive(&own, []archiveFile{
		{name: initPath, mode: 0o100755, content: program},
		{name: seedPath, mode: 0o040755},
		{name: seedPath + "/meta-data", mode: 0o100644, content: meta},
	})
	_, err = own.WriteTo(out)
	return err
}

// copyImage copies the image's kernel and initrd to the guest's directory, and returns the size of
// the initrd. If the image no longer exists, copyImage reuses the copies from the machine's
// previous start.
func (m *Machine) copyImage(dir string) (size int64, err error) {
	linux, err := os.ReadFile(m.Kernel)
	if errors.Is(err, fs.ErrNotExist) && exists(filepath.Join(dir, kernel)) {
		return removeOwnArchive(filepath.Join(dir, initrd))
	}
	if err != nil {
		return 0, err
	}
	if err := os.WriteFile(filepath.Join(dir, kernel), linux, 0o600); err != nil {
		return 0, err
	}
	image, err := os.Open(m.Initrd)
	if err != nil {
		return 0, err
	}
	defer image.Close() //nolint:errcheck // only read
	out, err := os.Create(filepath.Join(dir, initrd))
	if err != nil {
		return 0, err
	}
	size, err = io.Copy(out, image)
	return size, errors.Join(err, out.Close())
}

// removeOwnArchive removes the archive that makeInitrd has appended to an initrd, and returns the remaining size.
func removeOwnArchive(path string) (int64, error) {
	content, err := os.ReadFile(path)
	if err != nil {
		return 0, err
	}
	const beforeFileSize = 54 // the part of the first header that is the same for every agent
	var own bytes.Buffer
	writeArchive(&own, []archiveFile{{name: initPath, mode: 0o100755}})
	size := bytes.LastIndex(content, own.Bytes()[:beforeFileSize])
	if size <= 0 {
		size = len(content)
	}
	return int64(size), os.Truncate(path, int64(size))
}

// archiveFile is a file in an initrd or on the seed disk. Its mode is as in stat(2).
type archiveFile struct {
	name    string
	mode    uint32
	content []byte
}

// writeArchive writes a cpio archive in the format that Linux reads, "newc".
func writeArchive(b *bytes.Buffer, files []archiveFile) {
	begin := b.Len()
	pad := func() { b.Write(make([]byte, (4-(b.Len()-begin)%4)%4)) }
	for i, f := range append(files[:len(files):len(files)], archiveFile{name: "TRAILER!!!"}) {
		fmt.Fprintf(b, "070701%08X%08X%08X%08X%08X%08X%08X%08X%08X%08X%08X%08X%08X%s\x00",
			i+1, f.mode, 0, 0, 1, 0, len(f.content), 0, 0, 0, 0, len(f.name)+1, 0, f.name)
		pad()
		b.Write(f.content)
		pad()
	}
}
