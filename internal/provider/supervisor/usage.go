package supervisor

import (
	"context"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/util/sets"

	"socialweb.computer/infra-apiserver/pkg/provider"
)

// A guest can control the files in its directory, so these constants limit a measurement.
const (
	maxMeasuredFiles = 500_000
	maxMeasuredDepth = 256
)

const (
	// blockSize is the unit of the block count that stat(2) returns.
	blockSize = 512
	// namesPerRead is the number of directory entries that a measurement reads at once.
	namesPerRead = 256
)

var _ provider.DiskMeter = (*Provider)(nil)

// DiskUsage implements provider.DiskMeter. It omits a guest whose directory exceeds the limits of a
// measurement.
func (p *Provider) DiskUsage(ctx context.Context, r provider.Ref) (map[string]int64, error) {
	at, err := p.dirOf(r)
	if err != nil {
		return nil, err
	}
	l, err := at.ledger()
	if err != nil || l == nil || l.Ref != r || l.Plan == nil || l.Deleting {
		return nil, err
	}
	usage := map[string]int64{}
	for i := range l.Plan.Guests {
		name := l.Plan.Guests[i].Name
		if bytes, complete := diskUsage(ctx, filepath.Join(at.guests(), name), maxMeasuredFiles); complete {
			usage[name] = bytes
		}
	}
	return usage, ctx.Err()
}

// diskUsage returns the bytes that are allocated to the files below a directory. It follows no
// symbolic link below the directory, counts a file with several hard links once, and skips
// subdirectories that it cannot read. The second result is false if the directory cannot be opened,
// a limit is reached or ctx is canceled. The first result is then a lower bound.
func diskUsage(ctx context.Context, dir string, maxFiles int) (bytes int64, complete bool) {
	fd, err := unix.Open(dir, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return 0, false
	}
	m := &measurement{filesLeft: maxFiles, linked: sets.New[uint64]()}
	m.addDirectory(ctx, fd, 0)
	return m.bytes, !m.truncated
}

// measurement is the state of one diskUsage call.
type measurement struct {
	bytes     int64
	filesLeft int
	truncated bool
	// linked contains the inodes of the counted files that have several hard links.
	linked sets.Set[uint64]
}

// addDirectory counts the entries of an open directory, and closes the descriptor. It resolves each
// name relative to the descriptor. A guest therefore cannot redirect the measurement by replacing a
// directory with a link.
func (m *measurement) addDirectory(ctx context.Context, fd, depth int) {
	dir := os.NewFile(uintptr(fd), "")
	defer dir.Close() //nolint:errcheck // nothing was written
	for {
		names, err := dir.Readdirnames(namesPerRead)
		for _, name := range names {
			if m.filesLeft == 0 || ctx.Err() != nil {
				m.truncated = true
				return
			}
			m.filesLeft--
			m.addEntry(ctx, fd, name, depth)
		}
		if err != nil { // The directory has no more entries, or the guest has removed it.
			return
		}
	}
}

func (m *measurement) addEntry(ctx context.Context, parent int, name string, depth int) {
	var stat unix.Stat_t
	if unix.Fstatat(parent, name, &stat, unix.AT_SYMLINK_NOFOLLOW) != nil || m.linked.Has(stat.Ino) {
		return
	}
	m.bytes += stat.Blocks * blockSize
	switch {
	case stat.Mode&unix.S_IFMT != unix.S_IFDIR:
		if stat.Nlink > 1 {
			m.linked.Insert(stat.Ino)
		}
	case depth == maxMeasuredDepth:
		m.truncated = true
	default:
		if fd, err := unix.Openat(parent, name, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0); err == nil {
			m.addDirectory(ctx, fd, depth+1)
		}
	}
}
