//go:build linux

package prepare

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
	"socialweb.computer/infra-apiserver/internal/util/filelock"
)

const (
	// LogDir contains the script's output, in the format of package logfile.
	LogDir     = guest.PrepareDir + "/log"
	recordFile = guest.PrepareDir + "/record.json"
	lockFile   = guest.PrepareDir + "/lock"
	// spareFile reserves the space in which to record that a script has filled the disk.
	spareFile = guest.PrepareDir + "/spare"
	spareSize = 1 << 20

	lockDescriptor = 3
)

// record is the state of the preparation. Only the holder of the lock writes it.
type record struct {
	guest.Preparation
	Script []byte `json:"script"`
	Runs   int    `json:"runs,omitempty"`
	// Image describes the units before the first run. It is nil without systemd.
	Image *units `json:"image,omitempty"`
	// Units are the units to start before the user data. Released is true once that has happened.
	Units    []string `json:"units,omitempty"`
	Released bool     `json:"released,omitempty"`
}

func (r *record) begun() bool { return r.Script != nil }

func (r *record) fail(err error) { r.State, r.Message = guest.PrepareFailed, err.Error() }

func readRecord() (*record, error) {
	r := &record{Preparation: guest.Preparation{State: guest.Preparing}}
	data, err := os.ReadFile(recordFile)
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil
	}
	if err != nil {
		return nil, err
	}
	return r, json.Unmarshal(data, r)
}

func (r *record) save() error {
	return atomicfile.WriteJSON(recordFile, r, 0o600)
}

// tryLock returns nil if another process has the lock. Closing the file releases the lock.
func tryLock() (*os.File, error) {
	if err := os.MkdirAll(guest.PrepareDir, 0o700); err != nil {
		return nil, err
	}
	lock, err := os.OpenFile(lockFile, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	switch err := filelock.Try(lock, filelock.Exclusive); {
	case err == nil:
		return lock, nil
	case errors.Is(err, filelock.ErrHeld):
		return nil, lock.Close()
	default:
		return nil, errors.Join(err, lock.Close())
	}
}

func awaitLock(ctx context.Context) (*os.File, error) {
	for ; ctx.Err() == nil; time.Sleep(pollInterval) {
		if lock, err := tryLock(); lock != nil || err != nil {
			return lock, err
		}
	}
	return nil, ctx.Err()
}
