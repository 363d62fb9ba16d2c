package events

import (
	"testing"
	"time"

	comatproto "github.com/bluesky-social/indigo/api/atproto"
	"github.com/stretchr/testify/require"
	testclock "k8s.io/utils/clock/testing"
)

// reconnect delivers one commit with the sequence number 11, and closes the connection. It returns
// the commit and the next connection.
func (h *firehose) reconnect(t *testing.T) (*comatproto.SyncSubscribeRepos_Commit, *conn) {
	t.Helper()
	first := h.stream.next(t)
	h.want(t, Gap, "")
	last := h.acct.commit(11, "a", "A")
	h.sendCommit(t, first, last)
	h.want(t, Commit, last.Rev)
	require.NoError(t, first.Close())
	c := h.stream.next(t)
	require.Equal(t, "cursor=10", c.query)
	return last, c
}

func TestFirehoseResumesWithoutAGap(t *testing.T) {
	for name, inclusive := range map[string]bool{"after the cursor": false, "at the cursor": true} {
		t.Run(name, func(t *testing.T) {
			h := newFirehose(t, 5, nil)
			earlier := h.acct.commit(10, "earlier", "E")
			last, c := h.reconnect(t)
			if inclusive {
				h.sendCommit(t, c, earlier)
			}
			h.sendCommit(t, c, last)
			next := h.acct.commit(12, "b", "B")
			h.sendCommit(t, c, next)
			h.want(t, Commit, next.Rev)
		})
	}
}

// In this test, a restored PDS has assigned the lost sequence numbers to other events.
func TestFirehoseDetectsReusedSequenceNumbers(t *testing.T) {
	for name, seq := range map[string]int64{"another event at the cursor": 11, "no event at the cursor": 12} {
		t.Run(name, func(t *testing.T) {
			h := newFirehose(t, 5, nil)
			_, c := h.reconnect(t)
			other := newAccount(t).commit(seq, "b", "B")
			other.Repo = "did:plc:other"
			h.sendCommit(t, c, other)
			require.Equal(t, reasonNotReplayed, h.want(t, Gap, "").Reason)
			next := h.acct.commit(13, "c", "C")
			h.sendCommit(t, c, next)
			h.want(t, Commit, next.Rev)
		})
	}
}

// In this test, the sequence of a restored PDS ends at the connection's cursor, so the PDS sends
// neither an error nor an event.
func TestFirehoseDetectsAMissingReplay(t *testing.T) {
	clk := testclock.NewFakeClock(time.Unix(1_800_000_000, 0))
	h := newFirehose(t, 5, func(o *FirehoseOptions) { o.Clock = clk })
	done := make(chan struct{})
	t.Cleanup(func() { <-done })
	go func() {
		defer close(done)
		for ; t.Context().Err() == nil; time.Sleep(time.Millisecond) {
			if clk.HasWaiters() {
				clk.Step(gapDelay)
			}
		}
	}()
	h.reconnect(t)
	require.Equal(t, reasonNotReplayed, h.want(t, Gap, "").Reason)
}
