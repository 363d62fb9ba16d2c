package repository

import (
	"time"

	"github.com/bluesky-social/indigo/atproto/syntax"
)

// NextTID returns a TID for the current time. A repository's revs must strictly increase. The
// result is therefore greater than prev, even if the clock has stopped or moved backward.
func NextTID(now time.Time, clockID uint, prev string) string {
	micros := now.UTC().UnixMicro()
	if prev != "" {
		if last := syntax.TID(prev).Time().UnixMicro(); micros <= last {
			micros = last + 1
		}
	}
	return syntax.NewTID(micros, clockID).String()
}
