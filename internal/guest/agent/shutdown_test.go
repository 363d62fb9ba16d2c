//go:build linux

package agent

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// The await function returns as soon as the condition is met, the context is canceled or the
// timeout expires.
func TestAwait(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		act  func(a *Agent, stop func())
		want time.Duration
	}{
		"fetched": {func(a *Agent, _ func()) {
			a.mu.Lock()
			defer a.mu.Unlock()
			a.instance.Fetched = true
			a.notifyChange()
		}, time.Second},
		"stopped from outside": {func(_ *Agent, stop func()) { stop() }, time.Second},
		"never fetched":        {func(*Agent, func()) {}, fetchTime},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				a := &Agent{changed: make(chan struct{}), instance: &instance{}}
				ctx, stop := context.WithCancel(t.Context())
				time.AfterFunc(time.Second, func() { c.act(a, stop) })
				begin := time.Now()
				a.await(ctx, fetchTime, func() bool { return a.instance.Fetched })
				if took := time.Since(begin); took != c.want {
					t.Errorf("await took %v, want %v", took, c.want)
				}
				stop()
			})
		})
	}
}

// A shutdown can be scheduled, rescheduled and canceled.
func TestScheduledShutdown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := &Agent{end: make(chan ShutdownKind, 1)}
		if a.cancelShutdown() == nil {
			t.Error("cancelShutdown succeeded, want an error because no shutdown is scheduled")
		}
		a.scheduleShutdown(PoweredOff, 5)
		if err := a.cancelShutdown(); err != nil {
			t.Error(err)
		}
		a.scheduleShutdown(PoweredOff, 1)
		a.scheduleShutdown(Rebooted, 10)
		begin := time.Now()
		if how := <-a.end; how != Rebooted || time.Since(begin) != 10*time.Minute {
			t.Errorf("got shutdown kind %v after %v, want a reboot after 10m", how, time.Since(begin))
		}
	})
}
