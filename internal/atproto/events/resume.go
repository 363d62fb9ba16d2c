package events

import (
	"context"
	"crypto/sha256"
	"strconv"
)

// A PDS that was restored from a backup assigns its lost sequence numbers to new events. It reports
// FutureCursor only until its sequence has reached a client's cursor again. After that, the client
// would skip the new events without any error. The firehose therefore resumes one event early, and
// sends a Gap unless the PDS replays that event unchanged.

const reasonNotReplayed = "the stream no longer has its last event"

// position identifies a message in a stream. The zero value means that there has been no message.
type position struct {
	seq int64
	// digest is the hash of the message's body. It is zero if the firehose has not seen the message.
	digest [sha256.Size]byte
}

func (p position) hasDigest() bool { return p.digest != [sha256.Size]byte{} }

// resumePath returns the path of a connection that continues from p.
func (p position) resumePath() string {
	switch {
	case p.hasDigest():
		return subscribeAfter(p.seq - 1)
	case p.seq > 0:
		return subscribeAfter(p.seq)
	}
	return subscribeRepos
}

func subscribeAfter(cursor int64) string {
	return subscribeRepos + "?cursor=" + strconv.FormatInt(cursor, 10)
}

// replayCheck checks that a new connection replays the last message of the previous connection.
type replayCheck struct {
	firehose *Firehose
	// want is the position of that message. It has no digest if there is nothing left to check.
	want      position
	cancelGap func()
}

// expectReplay starts a replayCheck. If the PDS's sequence ends just before the expected message,
// the PDS sends nothing at all, so a timer reports the loss.
func (f *Firehose) expectReplay(ctx context.Context, want position) *replayCheck {
	c := &replayCheck{firehose: f, want: want, cancelGap: func() {}}
	if want.hasDigest() {
		c.cancelGap = f.scheduleGap(ctx, reasonNotReplayed)
	}
	return c
}

// consume checks a frame, and reports whether it is part of the replay and needs no processing.
func (c *replayCheck) consume(frame []byte) bool {
	if !c.want.hasDigest() {
		return false
	}
	m, err := decodeFrame(frame)
	if err != nil || m.seq == 0 {
		return false
	}
	// Some servers start at the cursor instead of after it, so an earlier message can come first.
	if m.seq >= c.want.seq {
		c.cancelGap()
		unchanged := m.position == c.want
		c.want = position{}
		if !unchanged {
			c.firehose.reportLoss(reasonNotReplayed, false)
			return false
		}
	}
	c.firehose.meter(len(frame), m)
	return true
}
