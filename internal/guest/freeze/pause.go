//go:build linux

package freeze

import (
	"context"
	"errors"
	"sync"
	"time"
)

// Pause stops the user's processes until the caller calls resume or dies, but for no longer than
// limit. If a process does not stop within the limit, the error wraps ErrExpired. If the pause has
// reached its limit, resume returns ErrExpired. In a fenced guest, the pause has no limit and resume
// continues nothing.
//
// A login or a systemd timer can start a new process during the pause. The caller must therefore
// check that the files did not change while it read them.
func Pause(ctx context.Context, limit time.Duration) (resume func() error, err error) {
	o, err := begin(ctx)
	if err != nil {
		return nil, err
	}
	if o.record != nil {
		defer o.end()
		if _, err := o.check(func() {}); err != nil {
			return nil, err
		}
		ctx, cancel := context.WithTimeoutCause(ctx, limit, ErrExpired)
		defer cancel()
		if err := o.stopAll(ctx); err != nil {
			return nil, err
		}
		return func() error { return nil }, nil
	}
	dog, err := o.startWatchdog(limit.String(), o.lock)
	if err != nil {
		o.end()
		return nil, err
	}
	deadline := time.Now().Add(limit)
	resume = sync.OnceValue(func() error {
		defer o.end()
		defer dog.dismiss()
		expired := !time.Now().Before(deadline)
		if err := o.endPause(); err != nil || !expired {
			return err
		}
		return ErrExpired
	})
	if err := o.pause(ctx, dog, deadline); err != nil {
		if failed := resume(); !errors.Is(failed, ErrExpired) {
			err = errors.Join(err, failed)
		}
		return nil, err
	}
	time.AfterFunc(time.Until(deadline), func() { _ = resume() }) // releases the lock if the caller hangs
	return resume, nil
}

func (o *operation) pause(ctx context.Context, dog *watchdog, deadline time.Time) error {
	except, err := alreadyStopped()
	if err != nil {
		return err
	}
	if err := (&record{Except: except}).save(); err != nil {
		return err
	}
	if err := dog.arm(); err != nil {
		return err
	}
	ctx, cancel := context.WithDeadlineCause(ctx, deadline, ErrExpired)
	defer cancel()
	return o.stopAll(ctx)
}

// Recover continues the processes of a pause whose session and watchdog have both been killed. Every
// data session calls it first.
func Recover(ctx context.Context) error {
	if r, err := readRecord(); err != nil || r == nil || r.Fence {
		return err
	}
	o, err := begin(ctx)
	if err == nil {
		o.end()
	}
	return err
}
