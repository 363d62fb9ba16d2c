package framework

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/utils/clock"
)

type testKey string

func (testKey) GetKind() string      { return "Test" }
func (testKey) GetNamespace() string { return DefaultWorkspace }
func (k testKey) GetName() string    { return string(k) }

// An object is looked at when its last look said so, and at once when something happens to it,
// during a look too. What looks before the last said of the time is past.
func TestOnlyTheLastLookSaysWhenTheNextIs(t *testing.T) {
	t.Parallel()
	const s = time.Second
	for _, c := range []struct {
		name string
		// next is what each look says, from its beginning; 0: it waits for nothing. Each takes
		// 100 ms.
		next  []time.Duration
		fails int // the look that fails
		wake  []time.Duration
		soon  []time.Duration // after wake: it is to be looked at within 2 s
		want  []time.Duration
	}{
		{name: "a later time counts", next: []time.Duration{3 * s, 10 * s}, wake: []time.Duration{0, s}, want: []time.Duration{0, s, 11 * s}},
		{name: "an earlier one, too", next: []time.Duration{10 * s, 3 * s}, wake: []time.Duration{0, s}, want: []time.Duration{0, s, 4 * s}},
		{name: "woken before it is due", next: []time.Duration{3 * s, 3 * s, 3 * s}, wake: []time.Duration{0, s, 2 * s}, want: []time.Duration{0, s, 2 * s, 5 * s}},
		{name: "woken during a look", next: []time.Duration{3 * s, 9 * s}, wake: []time.Duration{0, 50 * time.Millisecond}, want: []time.Duration{0, 100 * time.Millisecond, 9100 * time.Millisecond}},
		{name: "a failure is tried again", next: []time.Duration{3 * s, 3 * s}, fails: 1, wake: []time.Duration{0}, want: []time.Duration{0, 110 * time.Millisecond, 3110 * time.Millisecond}},
		{name: "within a time, once", soon: []time.Duration{0, s}, want: []time.Duration{2 * s}},
		{name: "within a time, before it is due", next: []time.Duration{9 * s}, wake: []time.Duration{0}, soon: []time.Duration{s}, want: []time.Duration{0, 3 * s}},
		{name: "within a time, during a look", next: []time.Duration{9 * s}, wake: []time.Duration{0}, soon: []time.Duration{50 * time.Millisecond}, want: []time.Duration{0, 2050 * time.Millisecond}},
		{name: "within a time, and due before", next: []time.Duration{s}, wake: []time.Duration{0}, soon: []time.Duration{50 * time.Millisecond}, want: []time.Duration{0, s}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				begin, ctx := time.Now(), t.Context()
				q := NewQueue[testKey]("", clock.RealClock{})
				var looks []time.Duration
				ctx, cancel := context.WithCancel(ctx)
				go q.Run(ctx, 1, func(context.Context, testKey) (time.Time, error) {
					at := time.Now()
					looks = append(looks, at.Sub(begin))
					time.Sleep(100 * time.Millisecond)
					switch n := len(looks); {
					case n == c.fails:
						return time.Time{}, errors.New("failed")
					case n <= len(c.next):
						return at.Add(c.next[n-1]), nil
					}
					return time.Time{}, nil
				})
				for _, at := range c.wake {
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
				if !slices.Equal(looks, c.want) {
					t.Errorf("looks at %v, want %v", looks, c.want)
				}
			})
		})
	}
}
