package repository

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"socialweb.computer/infra-apiserver/internal/backup/format"
	"socialweb.computer/infra-apiserver/internal/backup/storage"
)

const (
	// LockExpiry is the time after its last refresh at which a lock expires. Restic uses the same period.
	LockExpiry = 30 * time.Minute
	// lockRefresh is the interval between refreshes.
	lockRefresh = 5 * time.Minute
	// cleanupTimeout limits the writes that follow a canceled operation.
	cleanupTimeout = 20 * time.Second
)

type lockMode int

const (
	// checkLock is shared.
	checkLock lockMode = iota
	// backupLock is shared, and overrides a pruneLock.
	backupLock
	// pruneLock is exclusive.
	pruneLock
)

type storedLock struct {
	Time      time.Time `json:"time"`
	Exclusive bool      `json:"exclusive"`
	Hostname  string    `json:"hostname"`
	Username  string    `json:"username"`
	PID       int       `json:"pid"`
	// Yields means that the owner stops safely if its lock is removed. Restic ignores this field.
	Yields bool `json:"infra_yields,omitempty"`
}

// lock is a lock that this process holds. A goroutine refreshes it until release.
type lock struct {
	repo *Repository
	mode lockMode
	// alone means that no other lock existed when this lock was acquired.
	alone bool
	// overrode means that an exclusive lock was removed, and its owner can still be running.
	overrode bool
	stop     context.CancelFunc
	running  sync.WaitGroup

	mu sync.RWMutex
	id format.ID
}

var errLockLost = fmt.Errorf("%w: another process removed this operation's lock", ErrLocked)

// acquire writes a lock and then reads the other locks. Of two processes that do so, at least one sees the other.
func (r *Repository) acquire(ctx context.Context, mode lockMode) (*lock, error) {
	l := &lock{repo: r, mode: mode, stop: func() {}}
	var err error
	if l.id, err = l.write(ctx); err == nil {
		err = untilStable(func() error { return l.resolveConflicts(ctx) })
	}
	if err != nil {
		return nil, errors.Join(err, l.release(ctx))
	}
	ctx, l.stop = context.WithCancel(context.WithoutCancel(ctx))
	l.running.Go(func() {
		ticker := time.NewTicker(lockRefresh)
		defer ticker.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-ticker.C:
				// The next tick repeats a failed refresh, and verify reports a lost lock.
				_ = l.refresh(ctx)
			}
		}
	})
	return l, nil
}

func (l *lock) write(ctx context.Context) (format.ID, error) {
	if l.mode != backupLock {
		ctx = storage.WithReserve(ctx)
	}
	hostname, _ := os.Hostname()
	return l.repo.saveJSON(ctx, locksDir, storedLock{
		Time: l.repo.clock.Now().UTC(), Exclusive: l.mode == pruneLock,
		Hostname: hostname, Username: author, PID: os.Getpid(), Yields: true,
	})
}

// resolveConflicts removes the locks that are expired or overridden, and returns ErrLocked if a conflicting lock remains.
// After a removal it returns storage.ErrNotFound, because the owner can have refreshed the lock since the list.
func (l *lock) resolveConflicts(ctx context.Context) error {
	r := l.repo
	files, err := r.list(ctx, locksDir)
	if err != nil {
		return err
	}
	own, ok := files[l.id]
	if !ok {
		return errLockLost
	}
	delete(files, l.id)
	l.alone = len(files) == 0
	var result error
	for _, id := range sortedIDs(files) {
		var other storedLock
		if err := r.loadJSON(ctx, locksDir, id, &other); errors.Is(err, ErrDamaged) {
			other = storedLock{Exclusive: true}
		} else if err != nil {
			return err
		}
		// The storage's clock dates both files, so a wrong clock on either machine expires no lock.
		age := own.ModTime.Sub(files[id].ModTime)
		if own.ModTime.IsZero() {
			age = r.clock.Since(other.Time)
		}
		_, abandoned := r.abandonedLocks.Load(id)
		switch {
		case abandoned || age > LockExpiry || l.mode == backupLock && other.Exclusive && other.Yields:
			if err := r.removeLock(ctx, id); err != nil {
				return err
			}
			l.overrode = l.overrode || other.Exclusive
			result = storage.ErrNotFound
		case other.Exclusive || l.mode == pruneLock:
			return fmt.Errorf("%w: process %d on %.64q holds lock %s, which expires %d minutes after that process stops",
				ErrLocked, other.PID, other.Hostname, id.Short(), int(LockExpiry.Minutes()))
		}
	}
	return result
}

// removeLock removes a lock file. If that fails, the next operation on r removes the file.
func (r *Repository) removeLock(ctx context.Context, id format.ID) error {
	r.abandonedLocks.Store(id, true)
	err := r.backend.Remove(ctx, fileName(locksDir, id))
	if err == nil {
		r.abandonedLocks.Delete(id)
	}
	return err
}

// verify returns nil if the lock has existed without interruption since it was acquired.
func (l *lock) verify(ctx context.Context) error {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.exists(ctx)
}

func (l *lock) exists(ctx context.Context) error {
	_, err := l.repo.backend.Load(ctx, fileName(locksDir, l.id), 0, 1)
	if errors.Is(err, storage.ErrNotFound) {
		return errLockLost
	}
	return err
}

// refresh replaces the lock's file. The old file must still exist after the new one is written, so a lost lock stays lost.
func (l *lock) refresh(ctx context.Context) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	id, err := l.write(ctx)
	if err == nil {
		if err = l.exists(ctx); err == nil {
			id, l.id = l.id, id
		}
	}
	return errors.Join(err, l.repo.removeLock(ctx, id))
}

// release removes the lock, even if ctx is canceled.
func (l *lock) release(ctx context.Context) error {
	l.stop()
	l.running.Wait()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	return l.repo.removeLock(ctx, l.id)
}
