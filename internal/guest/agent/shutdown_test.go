package agent

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// Whoever waits for a guest's end hears of a change at once, waits no longer than was said,
// and not at all once the guest has to go.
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
		"told from outside": {func(_ *Agent, stop func()) { stop() }, time.Second},
		"nobody comes":      {func(*Agent, func()) {}, fetchTime},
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
					t.Errorf("it took %v, want %v", took, c.want)
				}
				stop()
			})
		})
	}
}

// An end may be planned, planned anew and cancelled.
func TestPlannedEnd(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := &Agent{end: make(chan ShutdownKind, 1)}
		if a.cancelShutdown() == nil {
			t.Error("nothing was planned, and cancelled")
		}
		a.scheduleShutdown(PoweredOff, 5)
		if err := a.cancelShutdown(); err != nil {
			t.Error(err)
		}
		a.scheduleShutdown(PoweredOff, 1)
		a.scheduleShutdown(Rebooted, 10)
		begin := time.Now()
		if how := <-a.end; how != Rebooted || time.Since(begin) != 10*time.Minute {
			t.Errorf("end %v after %v", how, time.Since(begin))
		}
	})
}
