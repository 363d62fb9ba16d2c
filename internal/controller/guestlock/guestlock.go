// Package guestlock coordinates the checks of a guest with its backups.
//
// A check could break a fence, so the two exclude each other. The checks hold the guest's lock until
// they see status.data.fenceID, which the backup controller stores before it waits for the lock. Other
// backups run beside the checks, and only record that they may have paused the guest.
package guestlock

import (
	"context"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
)

// Table has one lock for each ComputeContract's UID. The zero value is ready for use.
type Table struct {
	mu     sync.Mutex
	guests map[types.UID]state
}

type state struct {
	// released is closed when the checks release the lock. It is nil unless they hold it.
	released    chan struct{}
	backups     int
	backupEnded time.Time
}

func (t *Table) update(guest types.UID, change func(*state)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.guests[guest]
	change(&s)
	if s.released == nil && s.backups == 0 {
		delete(t.guests, guest)
		return
	}
	if t.guests == nil {
		t.guests = map[types.UID]state{}
	}
	t.guests[guest] = s
}

func (t *Table) get(guest types.UID) state {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.guests[guest]
}

// HoldForChecks takes the lock. The caller must release it before taking it again.
func (t *Table) HoldForChecks(guest types.UID) (release func()) {
	released := make(chan struct{})
	t.update(guest, func(s *state) { s.released = released })
	return func() {
		t.update(guest, func(s *state) { s.released = nil })
		close(released)
	}
}

// AwaitNoChecks waits until the checks have released the lock. It fails only if ctx ends.
func (t *Table) AwaitNoChecks(ctx context.Context, guest types.UID) error {
	for {
		released := t.get(guest).released
		if released == nil {
			return nil
		}
		select {
		case <-released:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// BeginBackup records that a backup can pause the guest until the caller calls end.
func (t *Table) BeginBackup(guest types.UID) (end func()) {
	t.update(guest, func(s *state) { s.backups++ })
	return func() {
		t.update(guest, func(s *state) { s.backups, s.backupEnded = s.backups-1, time.Now() })
	}
}

// BackupRanSince reports whether a backup ran at or after the given time. The caller must hold the lock.
func (t *Table) BackupRanSince(guest types.UID, since time.Time) bool {
	s := t.get(guest)
	return s.backups > 0 || !s.backupEnded.Before(since)
}
