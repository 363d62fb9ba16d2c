// Package logfile stores a size-limited log in files. It keeps the beginning and the end of the
// log, and counts the omitted bytes between them. The log can be read while it is being written,
// and after a restart.
package logfile

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"syscall"
)

// A log is stored in segments of segmentSize bytes. Only the first segment and the last lastKept
// segments are kept.
const (
	segmentSize = 256 << 10
	lastKept    = 4
)

// Log is a log that one process writes.
type Log struct {
	dir string

	mu       sync.Mutex
	segments []int64 // the start offset of each segment, which is also its file name
	end      int64
	file     *os.File // the last segment, or nil if the log is empty
	changed  chan struct{}
	closed   bool
}

// Open opens the log in dir for appending, and creates the log if it does not exist.
func Open(dir string) (*Log, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	return load(dir)
}

func load(dir string) (*Log, error) {
	l := &Log{dir: dir, changed: make(chan struct{})}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		at, err := strconv.ParseInt(entry.Name(), 10, 64)
		if err != nil {
			return nil, fmt.Errorf("log: %w", err)
		}
		l.segments = append(l.segments, at)
	}
	slices.Sort(l.segments)
	if len(l.segments) == 0 {
		return l, nil
	}
	last := l.segments[len(l.segments)-1]
	l.file, err = os.OpenFile(l.path(last), os.O_RDWR|os.O_APPEND, 0o600)
	if errors.Is(err, syscall.EROFS) { // the log can still be read, and writes fail
		l.file, err = os.Open(l.path(last))
	}
	if err != nil {
		return nil, err
	}
	info, err := l.file.Stat()
	if err != nil {
		return nil, errors.Join(err, l.file.Close())
	}
	l.end = last + info.Size()
	return l, nil
}

func (l *Log) path(segment int64) string {
	return filepath.Join(l.dir, strconv.FormatInt(segment, 10))
}

// Write implements io.Writer.
func (l *Log) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return 0, os.ErrClosed
	}
	written := 0
	for written < len(p) {
		if l.file == nil || l.end-l.segments[len(l.segments)-1] >= segmentSize {
			if err := l.next(); err != nil {
				return written, err
			}
		}
		free := segmentSize - (l.end - l.segments[len(l.segments)-1])
		n, err := l.file.Write(p[written:min(int64(len(p)), int64(written)+free)])
		written += n
		l.end += int64(n)
		if err != nil {
			return written, err
		}
	}
	l.notifyFollowers()
	return written, nil
}

// next starts a new segment. If the log now has too many segments, next deletes the second-oldest
// one, because the beginning of the log is always kept.
func (l *Log) next() error {
	file, err := os.OpenFile(l.path(l.end), os.O_CREATE|os.O_RDWR|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	if l.file != nil {
		_ = l.file.Close()
	}
	l.file, l.segments = file, append(l.segments, l.end)
	if len(l.segments) <= 1+lastKept {
		return nil
	}
	dropped := l.segments[1]
	l.segments = slices.Delete(l.segments, 1, 2)
	return os.Remove(l.path(dropped))
}

// notifyFollowers wakes the calls of Copy that wait for more data.
func (l *Log) notifyFollowers() {
	close(l.changed)
	l.changed = make(chan struct{})
}

// Close closes the log. Any call of Copy that is waiting for new data copies the remaining data and
// returns.
func (l *Log) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return nil
	}
	l.closed = true
	l.notifyFollowers()
	if l.file == nil {
		return nil
	}
	return l.file.Close()
}

// Copy writes the log to w. It then keeps writing new data, until either the stop channel is closed
// or the log is closed. If the channel is nil, Copy writes only the current contents.
func (l *Log) Copy(ctx context.Context, w io.Writer, stop <-chan struct{}) error {
	at := int64(0)
	follow := stop != nil
	for {
		l.mu.Lock()
		changed, end, closed := l.changed, l.end, l.closed
		l.mu.Unlock()
		for at < end {
			next, err := l.copyFrom(w, at)
			if err != nil {
				return err
			}
			at = next
		}
		if !follow || closed {
			return nil
		}
		select {
		case <-changed:
		case <-stop:
			follow = false // copy once more, to include the data written before stop was closed
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Read writes a log that another process may be writing to w. It starts at an offset, and returns the
// next offset. A missing log is empty.
func Read(dir string, w io.Writer, at int64) (int64, error) {
	l, err := load(dir)
	if err == nil {
		defer l.Close() //nolint:errcheck // only read
	}
	for err == nil && at < l.end {
		at, err = l.copyFrom(w, at)
	}
	if errors.Is(err, os.ErrNotExist) { // the writer can also have dropped a segment, which the next call skips
		return at, nil
	}
	return at, err
}

// copyFrom writes part of one segment to w. The part starts at the given offset in the log, and
// ends where the segment ends. copyFrom returns the next offset.
func (l *Log) copyFrom(w io.Writer, at int64) (int64, error) {
	l.mu.Lock()
	i := len(l.segments) - 1
	for i > 0 && l.segments[i] > at {
		i--
	}
	begin, end := l.segments[i], l.end
	if i+1 < len(l.segments) {
		end = min(l.segments[i+1], begin+segmentSize)
	}
	if at >= end { // the segment has been deleted
		next := l.segments[i+1]
		l.mu.Unlock()
		_, err := fmt.Fprintf(w, "\n[%d bytes of the log are omitted]\n", next-at)
		return next, err
	}
	file, err := os.Open(l.path(begin)) // open it under the lock, before it can be deleted
	l.mu.Unlock()
	if err != nil {
		return at, err
	}
	defer file.Close() //nolint:errcheck // only read
	n, err := io.Copy(w, io.NewSectionReader(file, at-begin, end-at))
	if err == nil && n == 0 {
		err = io.ErrUnexpectedEOF
	}
	return at + n, err
}
