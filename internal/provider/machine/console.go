package machine

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
)

// These files are in the state directory.
const (
	// consoleFile contains the latest output of the console, including that of earlier starts.
	consoleFile = "console.log"
	// bootFile contains the latest output of a machine whose agent has never started.
	bootFile = "boot.log"
)

const (
	// consoleSize is the number of bytes that are kept.
	consoleSize = 256 << 10
	// bootSize is the maximum size of bootFile.
	bootSize = 8 << 10
	// saveInterval is how often new output is saved.
	saveInterval = 2 * time.Second
	// firstReport is the delay before bootFile is first written. The host publishes the file's
	// content, so each update costs a write to the host's PDS. The delay therefore doubles after
	// each update.
	firstReport = 30 * time.Second
	// firstSilence is how long the console must be silent before its last lines are reported ahead
	// of that schedule. It also doubles after each use.
	firstSilence = 2 * time.Second
)

// Console keeps the tail of a machine's console in a directory.
type Console struct {
	dir string

	mu      sync.Mutex
	tail    []byte
	unsaved bool
	// writtenAt is the time of the latest output.
	writtenAt time.Time
}

// NewConsole returns the console of a state directory, with the output of earlier starts.
func NewConsole(dir string) *Console {
	return &Console{dir: dir, tail: readTail(filepath.Join(dir, consoleFile), consoleSize)}
}

// Write implements io.Writer. It never fails.
func (c *Console) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.tail, c.unsaved, c.writtenAt = append(c.tail, p...), true, time.Now()
	if len(c.tail) > 2*consoleSize {
		c.tail = slices.Clone(last(c.tail, consoleSize))
	}
	return len(p), nil
}

// Record reads and saves the output until it ends.
func (c *Console) Record(output io.Reader) {
	ctx, ended := context.WithCancel(context.Background())
	go func() {
		defer ended()
		_, _ = io.Copy(c, output) // The copy returns when the machine ends.
	}()
	ticker := time.NewTicker(saveInterval)
	defer ticker.Stop()
	var reportedAt time.Time
	for started, reportAfter, silence := time.Now(), firstReport, firstSilence; ; {
		select {
		case <-ctx.Done():
			c.save(true)
			return
		case <-ticker.C:
			switch {
			case time.Since(started) >= reportAfter:
				reportAfter *= 2
			case !reportedAt.IsZero() && c.fellSilent(reportedAt, silence):
				silence *= 2
			default:
				c.save(false)
				continue
			}
			reportedAt = time.Now()
			c.save(true)
		}
	}
}

// fellSilent reports whether there was output after the given time, followed by the given silence.
func (c *Console) fellSilent(after time.Time, silence time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.writtenAt.After(after) && time.Since(c.writtenAt) >= silence
}

// save writes the console files. If that fails, for example on a full disk, the machine keeps
// running.
func (c *Console) save(report bool) {
	c.mu.Lock()
	tail, unsaved := last(c.tail, consoleSize), c.unsaved
	c.unsaved = false
	c.mu.Unlock()
	if unsaved && atomicfile.WriteUnsynced(filepath.Join(c.dir, consoleFile), tail, 0o600) != nil {
		c.mu.Lock()
		c.unsaved = true
		c.mu.Unlock()
	}
	// Check for the host key only after the output has been copied above. If the key still does not
	// exist, no client can have logged in, so the copy cannot contain anything that a tenant has
	// sent.
	if report && !hasHostKey(c.dir) {
		_ = atomicfile.WriteUnsynced(filepath.Join(c.dir, bootFile), last(tail, bootSize), 0o600)
	}
}

// BootOutput returns the last console output of a machine whose first boot is slow or has failed.
// The argument is the guest's directory. The output is untrusted, but contains none of the tenant's
// data. The second result is false once the agent has started.
func BootOutput(dir string) (output []byte, ok bool) {
	state := filepath.Join(dir, StateDir)
	if hasHostKey(state) || !exists(filepath.Join(state, bootFile)) {
		return nil, false
	}
	return readTail(filepath.Join(state, bootFile), bootSize), true
}

func hasHostKey(state string) bool { return exists(filepath.Join(state, guest.HostKeyFile+".pub")) }

func last(b []byte, n int) []byte { return b[max(0, len(b)-n):] }

// readTail returns the last n bytes of a file. It returns nil if the file is unreadable or is not a
// regular file. The file's type is checked because the machine's user can replace the file with a
// link or a pipe.
func readTail(path string, n int64) []byte {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil
	}
	defer f.Close() //nolint:errcheck // only read
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return nil
	}
	tail, _ := io.ReadAll(io.NewSectionReader(f, max(0, info.Size()-n), n)) // a part is better than nothing
	return tail
}
