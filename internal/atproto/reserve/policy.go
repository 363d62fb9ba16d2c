// Package reserve keeps enough of an account's write points to release all of its guests.
//
// [Allow] and [Ledger] decide, without I/O. [Guard] applies the decision to a repository. Their
// inputs are the PDS's rate limit headers and the account's market records, so replicas and
// restarted servers share no state.
package reserve

import (
	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/lexicons"
)

// Priority orders writes. As points run out, the lowest priority is refused first.
type Priority int

const (
	// Background is the priority of status publishing and garbage collection.
	Background Priority = iota
	// Request starts a deal: an rfp or a bid.
	Request
	// Edit creates or changes a deployment without releasing a guest.
	Edit
	// Progress continues or abandons a deal, or deletes a deployment's record.
	Progress
	// Essential is a release, a final receipt or a heartbeat. It is never refused.
	Essential
)

// These constants are measured in the write points of the reference PDS.
const (
	putCost, deleteCost = 2, 1
	// margin covers heartbeats, failed swaps, and the first write after a start or a pause, when
	// the remaining points are unknown. The reserves for guests and for open requests each include
	// one margin.
	margin = 20
	// requestHeadroom and backgroundHeadroom are the points that these priorities leave for
	// higher ones.
	requestHeadroom, backgroundHeadroom = 100, 500
)

// Write is a put, or a deletion if Value is nil.
type Write struct {
	Key      atproto.Key
	Value    map[string]any
	Priority Priority
}

// Cost returns the points that the PDS charges, even if the swap fails.
func (w Write) Cost() int {
	if w.Value == nil {
		return deleteCost
	}
	return putCost
}

// MarketWrite returns the write of a market record, with its priority.
func MarketWrite(key atproto.Key, value map[string]any) Write {
	w := Write{Key: key, Value: value, Priority: Progress}
	switch c := key.Collection; {
	case value == nil:
		if c == lexicons.MarketRFP || c == lexicons.MarketAward || c == lexicons.MarketReceipt {
			w.Priority = Background
		}
	case c == lexicons.MarketRFP, c == lexicons.MarketBid:
		w.Priority = Request
	case c == lexicons.MarketRequester,
		c == lexicons.MarketAward && value["bid"] != nil && value["release"] != nil,
		c == lexicons.MarketReceipt && stageOf(c, value) == finished:
		w.Priority = Essential
	}
	return w
}

// Window is the rate limit that the PDS last reported. A PDS reports whichever of its hourly, daily
// and per-address limits has the fewest remaining points. Left is therefore a lower bound for all
// of them.
type Window struct{ Limit, Left int }

// Allow reports whether a write leaves the points that higher priorities need.
func Allow(window Window, l *Ledger, w Write) bool {
	if w.Priority == Progress && l.closesUnpublished(w) {
		w.Priority = Edit // no points were reserved for it
	}
	return window.leaves(l.owedAfter(w), w)
}

// leaves reports whether enough points remain after w for the reserve o. It caps the reserve below
// the limit, because an account with more guests than one window can release could otherwise never
// write again.
func (window Window) leaves(o reservedPoints, w Write) bool {
	percent := func(n int) int { return window.Limit * n / 100 }
	guests := min(o.guests+min(margin, percent(5)), percent(80))
	floor := min(guests+o.requests+min(margin, percent(1)), percent(85))
	switch w.Priority {
	case Essential:
		return true
	case Progress:
		floor = guests
	case Request:
		floor += min(requestHeadroom, percent(2))
	case Background:
		floor += min(backgroundHeadroom, percent(10))
	}
	return window.Left-w.Cost() >= floor
}
