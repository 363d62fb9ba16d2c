package measure_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/test/bench/measure"
)

func TestTimes(t *testing.T) {
	t.Parallel()
	times := measure.Times{5, 1, 4, 2, 3}
	require.EqualValues(t, 3, times.Median())
	require.EqualValues(t, 5, times.At(0.95))
	require.EqualValues(t, 3, times.Mean())
	require.Zero(t, measure.Times{}.Mean())
	require.EqualValues(t, 5, times[0], "the samples must not be sorted in place")
	require.Equal(t, 1230*time.Millisecond, measure.Round(1234*time.Millisecond))
	require.Equal(t, 12300*time.Microsecond, measure.Round(12345*time.Microsecond))
}

// TestTurns checks that the order of the sides rotates, and that the samples of the warm-up
// calls are discarded.
func TestTurns(t *testing.T) {
	t.Parallel()
	var calls []string
	side := func(name string, d time.Duration) measure.Side {
		return func(context.Context, int) (time.Duration, error) {
			calls = append(calls, name)
			return d, nil
		}
	}
	var got []measure.Times
	testing.Benchmark(func(b *testing.B) {
		calls = nil
		got = measure.Turns(b, 1, 3, side("a", 1), side("b", 2))
	})
	require.Equal(t, []measure.Times{{1, 1, 1}, {2, 2, 2}}, got)
	require.Equal(t, "abbaabba", strings.Join(calls, ""))
}

func TestMissed(t *testing.T) {
	t.Parallel()
	require.False(t, measure.Row{Ratio: 9, Goal: "—"}.Missed())
	require.False(t, measure.Row{Ratio: 0.5, Goal: "≤ 0.5"}.Missed())
	require.False(t, measure.Row{Ratio: 0.504, Goal: "≤ 0.5"}.Missed())
	require.True(t, measure.Row{Ratio: 0.51, Goal: "≤ 0.5"}.Missed())
}

func TestNearFloor(t *testing.T) {
	t.Parallel()
	goal := measure.NearFloor(time.Second, time.Second, 3*time.Second)
	require.Equal(t, "≤ 5.00 (1.25 times the floor of 4s)", goal)
	require.True(t, measure.Row{Ratio: 5.01, Goal: goal}.Missed())
}
