package vm

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
)

// writeFAT creates a disk with this layout. Positions on the disk are counted in sectors. The
// number of clusters determines the FAT type, and this number selects FAT16.
const (
	sectorSize     = 512
	partitionStart = 2048
	clusterSectors = 16
	clusterSize    = clusterSectors * sectorSize
	clusters       = 16384 - firstCluster
	firstCluster   = 2
	tableSectors   = (firstCluster + clusters) * 2 / sectorSize
	rootSectors    = 32
	dataStart      = 1 + 2*tableSectors + rootSectors
	volumeSectors  = dataStart + clusters*clusterSectors
	entrySize      = 32
)

var little = binary.LittleEndian

// writeFAT creates a sparse disk with one FAT16 partition that contains the given files. The file
// names must be ASCII. QEMU's vvfat driver is not an alternative: Red Hat's builds omit it, and it
// would require QEMU to have access to a directory.
func writeFAT(path, label string, files []archiveFile) (err error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	errs := []error{f.Truncate((partitionStart + volumeSectors) * sectorSize)}
	write := func(sector int, data []byte) {
		_, err := f.WriteAt(data, int64(sector)*sectorSize)
		errs = append(errs, err)
	}
	label = fmt.Sprintf("%-11s", label)
	table, root := []byte{0xf8, 0xff, 0xff, 0xff}, shortEntry(label, 0x08, 0, 0)
	for i, file := range files {
		first, count := len(table)/2, (len(file.content)+clusterSize-1)/clusterSize
		if first+count > firstCluster+clusters {
			return fmt.Errorf("%s has %d bytes and does not fit on the disk", file.name, len(file.content))
		}
		write(partitionStart+dataStart+(first-firstCluster)*clusterSectors, file.content)
		for n := 1; n < count; n++ {
			table = little.AppendUint16(table, uint16(first+n))
		}
		if count == 0 {
			first = 0
		} else {
			table = little.AppendUint16(table, 0xffff)
		}
		short := fmt.Sprintf("FILE%-7d", i)
		root = append(append(root, longEntries(file.name, short)...), shortEntry(short, 0x20, first, len(file.content))...)
	}
	write(0, partitionTable())
	write(partitionStart, bootSector(label))
	write(partitionStart+1, table)
	write(partitionStart+1+tableSectors, table)
	write(partitionStart+1+2*tableSectors, root)
	return errors.Join(errs...)
}

// partitionTable returns a master boot record with one partition.
func partitionTable() []byte {
	s := make([]byte, sectorSize)
	entry := s[mbrEntries:]
	entry[4] = 0x0e // FAT16 with LBA
	little.PutUint32(entry[8:], partitionStart)
	little.PutUint32(entry[12:], volumeSectors)
	copy(s[510:], "\x55\xaa")
	return s
}

// bootSector returns the first sector of the volume, which describes its layout.
func bootSector(label string) []byte {
	s := make([]byte, sectorSize)
	copy(s, "\xeb\x3c\x90MSWIN4.1")
	little.PutUint16(s[11:], sectorSize)
	s[13] = clusterSectors
	little.PutUint16(s[14:], 1) // reserved sectors
	s[16] = 2                   // tables
	little.PutUint16(s[17:], rootSectors*sectorSize/entrySize)
	s[21] = 0xf8 // a fixed disk
	little.PutUint16(s[22:], tableSectors)
	little.PutUint16(s[24:], 63)  // sectors per track
	little.PutUint16(s[26:], 255) // heads
	little.PutUint32(s[28:], partitionStart)
	little.PutUint32(s[32:], volumeSectors)
	copy(s[36:], "\x80\x00\x29seed"+label+"FAT16   ") // drive, signature, serial number, label and type
	copy(s[510:], "\x55\xaa")
	return s
}

// shortEntry returns a directory entry with a name of 11 bytes.
func shortEntry(name string, attributes byte, cluster, size int) []byte {
	e := make([]byte, entrySize)
	copy(e, name)
	e[11] = attributes
	little.PutUint16(e[24:], 1<<5|1) // January 1, 1980
	little.PutUint16(e[26:], uint16(cluster))
	little.PutUint32(e[28:], uint32(size))
	return e
}

// longEntries returns the directory entries that precede a short entry and contain its long name.
func longEntries(name, short string) []byte {
	offsets := []int{1, 3, 5, 7, 9, 14, 16, 18, 20, 22, 24, 28, 30}
	var checksum byte
	for _, c := range []byte(short) {
		checksum = checksum<<7 + checksum>>1 + c
	}
	var out []byte
	for part := (len(name) - 1) / len(offsets); part >= 0; part-- {
		e := make([]byte, entrySize)
		e[0], e[11], e[13] = byte(part+1), 0x0f, checksum
		if out == nil {
			e[0] |= 0x40 // the last part of the name comes first
		}
		for i, offset := range offsets {
			switch at := part*len(offsets) + i; {
			case at < len(name):
				e[offset] = name[at]
			case at > len(name):
				little.PutUint16(e[offset:], 0xffff)
			}
		}
		out = append(out, e...)
	}
	return out
}
