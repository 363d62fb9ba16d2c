package proxy

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestLargeResponsesWaitForTheirConnection(t *testing.T) {
	for _, target := range []string{"/3000000", "/3000000?chunked"} {
		for budget, slots := range map[int]int64{32: minSlots, 160: 10} {
			withBudget(t, budget, 64<<10, func(b *bubble) {
				var reads []func() int
				for range 30 {
					reads = append(reads, b.send(target, 0))
				}
				time.Sleep(pausedAfter / 2)
				require.Equal(b, slots, b.heldSlots())
				require.Less(b, b.charged(), (slots+1)*windowBytes)
				for _, read := range reads {
					require.Equal(b, 3000000, read())
				}
			})
		}
	}
}

func TestPausedDownloadsMakeRoomWhileTheBudgetHasSome(t *testing.T) {
	withBudget(t, 160, 64<<10, func(b *bubble) {
		var videos []func() int
		for range 20 {
			videos = append(videos, b.send("/3000000", 0))
		}
		time.Sleep(time.Minute)
		began := time.Now()
		require.Equal(b, 10, b.send("/10", 0)())
		require.Zero(b, time.Since(began))

		for range 40 {
			videos = append(videos, b.send("/3000000", 0))
		}
		time.Sleep(time.Minute)
		require.Equal(b, int64(45), b.heldSlots(), "three quarters of the usable budget")
		for _, read := range videos {
			require.Equal(b, 3000000, read())
		}
	})
}

func TestLongPollsGiveUpTheirSlots(t *testing.T) {
	inBubble(t, 64<<10, func(b *bubble) {
		var polls []func() int
		for range 20 {
			polls = append(polls, b.send("/1?held", 0))
		}
		began := time.Now()
		require.Equal(b, 10, b.send("/10", 0)())
		require.Equal(b, (20-minSlots+1)*quietTime, time.Since(began))
		for _, read := range polls {
			require.Equal(b, 1, read())
		}
	})
}

func TestUploadsThatWaitLeaveRoomForOneMore(t *testing.T) {
	withBudget(t, DefaultBufferMiB, 64<<10, func(b *bubble) {
		for range 20 {
			b.send("/0?held", 1<<20)
		}
		began := time.Now()
		require.Equal(b, 5<<20, b.send("/0", 5<<20)())
		require.Less(b, time.Since(began), ConnectTimeout)
	})
}
