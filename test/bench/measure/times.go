// Package measure contains the sampling and reporting code that the benchmarks share.
package measure

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"
)

// Times contains the samples of one side of a comparison.
type Times []time.Duration

// Median returns the median of the samples.
func (t Times) Median() time.Duration { return t.At(0.5) }

// Mean returns the mean of the samples, or 0 if there are none.
func (t Times) Mean() time.Duration {
	var sum time.Duration
	for _, d := range t {
		sum += d
	}
	return sum / time.Duration(max(1, len(t)))
}

// At returns the given quantile of the samples. share is between 0 and 1.
func (t Times) At(share float64) time.Duration {
	s := slices.Clone(t)
	slices.Sort(s)
	return s[min(len(s)-1, int(share*float64(len(s))))]
}

// String returns the median and the 95th percentile.
func (t Times) String() string {
	return fmt.Sprintf("%s (p95 %s)", Round(t.Median()), Round(t.At(0.95)))
}

// Round rounds a duration to about three significant digits.
func Round(d time.Duration) time.Duration {
	switch {
	case d > time.Second:
		return d.Round(10 * time.Millisecond)
	case d > 10*time.Millisecond:
		return d.Round(100 * time.Microsecond)
	default:
		return d.Round(10 * time.Microsecond)
	}
}

// Side runs the i-th operation of one side of a comparison, and returns its duration.
type Side func(ctx context.Context, i int) (time.Duration, error)

// Timed returns a side that measures the duration of f.
func Timed(f func(ctx context.Context, i int) error) Side {
	return func(ctx context.Context, i int) (time.Duration, error) {
		begin := time.Now()
		err := f(ctx, i)
		return time.Since(begin), err
	}
}

// Turns measures every side n times. It first makes the given number of warm-up calls, and
// discards their samples. The order of the sides rotates, so that other load on the machine affects
// all sides equally.
func Turns(b *testing.B, warm, n int, sides ...Side) []Times {
	b.Helper()
	out := make([]Times, len(sides))
	for i := range warm + n {
		for j := range sides {
			side := (i + j) % len(sides)
			d, err := sides[side](b.Context(), i)
			if err != nil {
				b.Fatal(err)
			}
			if i >= warm {
				out[side] = append(out[side], d)
			}
		}
	}
	return out
}
