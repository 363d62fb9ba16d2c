package market

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// polls returns the time of each poll of the key k, as an offset from the start time. It calls
// Requeue after each poll, as a reconcile would.
func polls(p *Poller[int], k int, since time.Time) (offsets []time.Duration) {
	for at := p.Requeue(k, since, time.Time{}); !at.IsZero(); at = p.Requeue(k, at, time.Time{}) {
		offsets = append(offsets, at.Sub(since))
	}
	return offsets
}

func TestPollsScaleWithTheWriteAndEnd(t *testing.T) {
	now := time.Unix(1000, 0)
	for took, unit := range map[time.Duration]time.Duration{0: minPollUnit, 100 * time.Millisecond: 100 * time.Millisecond, time.Minute: maxPollUnit} {
		var p Poller[int]
		p.Start(1, Schedule{2, 5}, now.Add(-took), now)
		require.Equal(t, []time.Duration{2 * unit, 5 * unit}, polls(&p, 1, now))
		require.Empty(t, polls(&p, 2, now))
		require.Equal(t, now.Add(unit), p.Requeue(1, now, now.Add(unit)), "a poll postponed an earlier requeue")
		require.Equal(t, now.Add(time.Hour), p.Requeue(1, now.Add(5*unit), now.Add(time.Hour)))
		p.Stop(1)
		require.Empty(t, polls(&p, 1, now))
	}
}

func TestBurstIsNotPolled(t *testing.T) {
	var p Poller[int]
	now := time.Unix(1000, 0)
	for k := range maxPolled + 1 {
		p.Start(k, AwaitBid, now, now)
	}
	require.Empty(t, polls(&p, 0, now))

	// After its last scheduled poll, a key no longer counts toward maxPolled. This is true even if
	// Stop was never called for the key.
	now = now.Add(time.Minute)
	p.Start(0, AwaitBid, now, now)
	require.Len(t, polls(&p, 0, now), len(AwaitBid))
}
