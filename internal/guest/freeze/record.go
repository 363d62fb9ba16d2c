//go:build linux

package freeze

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
	"socialweb.computer/infra-apiserver/internal/util/filelock"
)

const (
	stateDir   = guest.MemoryDir
	lockFile   = stateDir + "/lock"
	recordFile = guest.FreezeRecord
)

// record describes a pause or a fence. It exists from before the first process stops until after the
// last process continues.
type record struct {
	// Except lists the processes that the user had stopped before.
	Except []identity `json:"except,omitempty"`
	Fence  bool       `json:"fence,omitempty"`
	// ID is empty until the fence is complete, and after the fence is lost.
	ID string `json:"id,omitempty"`
	// Fingerprint describes the files in Paths at the time when the fence was complete.
	Paths       []string `json:"paths,omitempty"`
	Fingerprint string   `json:"fingerprint,omitempty"`
}

// readRecord returns nil if the guest is neither paused nor fenced.
func readRecord() (*record, error) {
	data, err := os.ReadFile(recordFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	r := &record{}
	return r, json.Unmarshal(data, r)
}

func (r *record) save() error {
	return atomicfile.WriteJSON(recordFile, r, 0o600)
}

// operation holds the lock that serializes pauses and changes of the fence.
type operation struct {
	*scope
	lock *os.File
	// record is nil if the guest is not fenced.
	record *record
}

// begin takes the lock. It ends a pause whose session and watchdog have both died.
func begin(ctx context.Context) (*operation, error) {
	s, err := findScope()
	if err != nil {
		return nil, err
	}
	o := &operation{scope: s}
	if o.lock, err = takeLock(ctx); err != nil {
		return nil, err
	}
	if err = s.endPause(); err == nil {
		o.record, err = readRecord()
	}
	if err != nil {
		o.end()
		return nil, err
	}
	return o, nil
}

func (o *operation) end() { _ = o.lock.Close() } // the file has no contents

func takeLock(ctx context.Context) (*os.File, error) {
	if err := os.MkdirAll(stateDir, 0o700); err != nil {
		return nil, err
	}
	lock, err := os.OpenFile(lockFile, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	err = filelock.Await(ctx, lock, filelock.Exclusive)
	if err == nil {
		return lock, nil
	}
	if ctx.Err() != nil {
		err = fmt.Errorf("another session is stopping the guest's processes: %w", err)
	}
	return nil, errors.Join(err, lock.Close())
}

// endPause continues the processes if the record describes a pause. The caller holds the lock.
func (s *scope) endPause() error {
	r, err := readRecord()
	if err != nil || r == nil || r.Fence {
		return err
	}
	return errors.Join(s.continueAll(r.Except), os.Remove(recordFile))
}
