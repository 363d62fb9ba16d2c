package machine

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"socialweb.computer/infra-apiserver/internal/util/filelock"
)

// pausedFile is locked while the machine is paused. Unlike a write to the file, a lock works on a
// full disk and disappears when the process exits.
const pausedFile = "paused"

// ResumeInterval is the minimum time for which a machine stays paused before it is resumed to retry
// its write.
const ResumeInterval = 5 * time.Second

// SpaceInterval returns the time until the next check of the host's free space. It is the time that a
// machine needs to write the given number of bytes, but at least 100 ms and at most a second.
func SpaceInterval(usable int64) time.Duration {
	const bytesPerMillisecond = 1 << 20
	return min(max(time.Duration(usable/bytesPerMillisecond)*time.Millisecond, 100*time.Millisecond), time.Second)
}

// PauseMarker tells the provider whether a machine is paused because the host's disk is full.
type PauseMarker struct{ *os.File }

// OpenPauseMarker opens the marker in a guest's directory.
func OpenPauseMarker(dir string) (PauseMarker, error) {
	f, err := os.OpenFile(filepath.Join(dir, pausedFile), os.O_CREATE|os.O_RDWR, 0o600)
	return PauseMarker{f}, err
}

// Set changes the result of [Paused].
func (m PauseMarker) Set(paused bool) {
	// A failure affects only the result of Paused.
	if paused {
		_ = filelock.Await(context.Background(), m.File, filelock.Exclusive)
	} else {
		_ = filelock.Unlock(m.File)
	}
}

// Paused reports whether the machine in a guest's directory is paused because the host's disk is full.
func Paused(dir string) bool {
	f, err := os.Open(filepath.Join(dir, pausedFile))
	if err != nil {
		return false
	}
	defer f.Close() //nolint:errcheck // only locked
	return errors.Is(filelock.Try(f, filelock.Shared), filelock.ErrHeld)
}
