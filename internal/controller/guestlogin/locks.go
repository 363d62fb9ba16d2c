package guestlogin

import (
	"context"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
)

// Locks coordinates the checks of each guest with its backups. The zero value is ready for use.
//
// A check could break a fence, so the two exclude each other. The checks hold the guest's lock until
// they see status.data.fenceID, which the backup controller stores before it waits for the lock. Other
// backups run beside the checks, and only record that they may have paused the guest.
type Locks struct {
	mu     sync.Mutex
	guests map[types.UID]lock
}

type lock struct {
	// released is closed when the checks release the lock. It is nil unless they hold it.
	released    chan struct{}
	backups     int
	backupEnded time.Time
}

func (l *Locks) update(guest types.UID, change func(*lock)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.guests[guest]
	change(&s)
	if s.released == nil && s.backups == 0 {
		delete(l.guests, guest)
		return
	}
	if l.guests == nil {
		l.guests = map[types.UID]lock{}
	}
	l.guests[guest] = s
}

func (l *Locks) get(guest types.UID) lock {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.guests[guest]
}

// HoldForChecks takes the lock. The caller must release it before taking it again.
func (l *Locks) HoldForChecks(guest types.UID) (release func()) {
	released := make(chan struct{})
	l.update(guest, func(s *lock) { s.released = released })
	return func() {
		l.update(guest, func(s *lock) { s.released = nil })
		close(released)
	}
}

// AwaitNoChecks waits until the checks have released the lock. It fails only if ctx ends.
func (l *Locks) AwaitNoChecks(ctx context.Context, guest types.UID) error {
	for {
		released := l.get(guest).released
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
func (l *Locks) BeginBackup(guest types.UID) (end func()) {
	l.update(guest, func(s *lock) { s.backups++ })
	return func() {
		l.update(guest, func(s *lock) { s.backups, s.backupEnded = s.backups-1, time.Now() })
	}
}

// BackupRanSince reports whether a backup ran at or after the given time. The caller must hold the lock.
func (l *Locks) BackupRanSince(guest types.UID, since time.Time) bool {
	s := l.get(guest)
	return s.backups > 0 || !s.backupEnded.Before(since)
}
