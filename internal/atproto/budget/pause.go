package budget

import (
	"net/http"
	"time"

	"socialweb.computer/infra-apiserver/internal/util/awake"
)

// longestGuess limits a pause whose length the PDS has not stated.
const longestGuess = 5 * time.Minute

// pause is the period after a 429 response in which no request is sent.
type pause struct {
	until time.Time
	// guess is the length of the last pause if the PDS did not state it, and otherwise zero.
	guess time.Duration
}

// observe updates the pause from a response. While 429 responses state no delay, each pause is
// twice as long as the previous one.
func (p *pause) observe(status int, h http.Header, now time.Time) {
	over := awake.Reached(p.until, now)
	if status != http.StatusTooManyRequests {
		if over {
			p.guess = 0
		}
		return
	}
	wait, stated := RetryAfter(h, now)
	switch {
	case stated:
		*p = pause{until: now.Add(wait)}
	case over: // Otherwise the request was sent before the pause began.
		p.guess = min(max(2*p.guess, wait), longestGuess)
		p.until = now.Add(p.guess)
	}
}
