package framework

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/testutil/testsleep"
)

type testKey string

func (testKey) GetKind() string      { return "Test" }
func (testKey) GetNamespace() string { return DefaultWorkspace }
func (k testKey) GetName() string    { return string(k) }

// Each reconcile returns a requeue time, which replaces the time from the previous reconcile. An
// event causes an immediate reconcile. If the event arrives during a reconcile, another reconcile
// follows at once.
func TestLatestReconcileSetsTheRequeueTime(t *testing.T) {
	t.Parallel()
	const s = time.Second
	for _, c := range []struct {
		name string
		// The field named "next" lists the requeue delay for each successive reconcile. Each delay
		// is measured from the start of its reconcile. Once the list is exhausted, reconciles do
		// not requeue. Each reconcile takes 100 ms.
		next  []time.Duration
		fails int // fails is the number of the reconcile that fails, starting at 1.
		adds  []time.Duration
		soon  []time.Duration // soon contains the times of AddWithin calls with a 2 s limit. They follow the Add calls.
		want  []time.Duration
	}{
		{name: "a later time replaces an earlier time", next: []time.Duration{3 * s, 10 * s}, adds: []time.Duration{0, s}, want: []time.Duration{0, s, 11 * s}},
		{name: "an earlier time replaces a later time", next: []time.Duration{10 * s, 3 * s}, adds: []time.Duration{0, s}, want: []time.Duration{0, s, 4 * s}},
		{name: "added before it is due", next: []time.Duration{3 * s, 3 * s, 3 * s}, adds: []time.Duration{0, s, 2 * s}, want: []time.Duration{0, s, 2 * s, 5 * s}},
		{name: "added during a reconcile", next: []time.Duration{3 * s, 9 * s}, adds: []time.Duration{0, 50 * time.Millisecond}, want: []time.Duration{0, 100 * time.Millisecond, 9100 * time.Millisecond}},
		{name: "a failure is retried", next: []time.Duration{3 * s, 3 * s}, fails: 1, adds: []time.Duration{0}, want: []time.Duration{0, 110 * time.Millisecond, 3110 * time.Millisecond}},
		{name: "two AddWithin calls cause one reconcile", soon: []time.Duration{0, s}, want: []time.Duration{2 * s}},
		{name: "AddWithin before the key is due", next: []time.Duration{9 * s}, adds: []time.Duration{0}, soon: []time.Duration{s}, want: []time.Duration{0, 3 * s}},
		{name: "AddWithin during a reconcile", next: []time.Duration{9 * s}, adds: []time.Duration{0}, soon: []time.Duration{50 * time.Millisecond}, want: []time.Duration{0, 2050 * time.Millisecond}},
		{name: "AddWithin when the key is due sooner", next: []time.Duration{s}, adds: []time.Duration{0}, soon: []time.Duration{50 * time.Millisecond}, want: []time.Duration{0, s}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				begin, ctx := time.Now(), t.Context()
				q := NewQueue[testKey]("", clock.RealClock{})
				var reconciledAt []time.Duration
				ctx, cancel := context.WithCancel(ctx)
				go q.Run(ctx, 1, func(context.Context, testKey) (time.Time, error) {
					at := time.Now()
					reconciledAt = append(reconciledAt, at.Sub(begin))
					time.Sleep(100 * time.Millisecond)
					switch n := len(reconciledAt); {
					case n == c.fails:
						return time.Time{}, errors.New("failed")
					case n <= len(c.next):
						return at.Add(c.next[n-1]), nil
					}
					return time.Time{}, nil
				})
				for _, at := range c.adds {
					time.Sleep(time.Until(begin.Add(at)))
					q.Add("a")
				}
				for _, at := range c.soon {
					time.Sleep(time.Until(begin.Add(at)))
					q.AddWithin("a", 2*s)
				}
				time.Sleep(time.Minute)
				cancel()
				synctest.Wait()
				if !slices.Equal(reconciledAt, c.want) {
					t.Errorf("reconciled at %v, want %v", reconciledAt, c.want)
				}
			})
		})
	}
}

func TestDelaysIncludeSleep(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	for name, c := range map[string]struct {
		err         error
		jump, awake time.Duration
	}{
		"requeue":            {nil, 2 * day, time.Hour},
		"requeue in future":  {nil, 20 * time.Hour, 4 * time.Hour},
		"Retry-After":        {apierrors.NewTooManyRequests("limit", int(day.Seconds())), 2 * day, time.Hour},
		"clock was set back": {nil, -2 * day, day},
	} {
		synctest.Test(t, func(t *testing.T) {
			machine := &testsleep.Clock{WithTicker: clock.RealClock{}}
			q := NewQueue[testKey]("", machine)
			var reconciles atomic.Int32
			ctx, cancel := context.WithCancel(t.Context())
			go q.Run(ctx, 1, func(context.Context, testKey) (time.Time, error) {
				reconciles.Add(1)
				return machine.Now().Add(day), c.err
			})
			q.Add("a")
			time.Sleep(time.Hour - time.Second)
			early := reconciles.Load()
			machine.Sleep(c.jump)
			if c.awake > time.Hour {
				time.Sleep(c.awake - time.Hour)
				early = reconciles.Load()
			}
			time.Sleep(15 * time.Second)
			if got := reconciles.Load(); early != 1 || got != 2 {
				t.Errorf("%s: %d reconciles before the key is due and %d after, want 1 and 2", name, early, got)
			}
			cancel()
			synctest.Wait()
		})
	}
}
