// Package reserve keeps enough of an account's write points to release all of its guests. Write
// points are the unit of a PDS's rate limit for writes.
//
// [Allow] and [Ledger] decide whether a write is allowed, and perform no I/O. [Guard] applies the
// decision to a repository. The only inputs are the PDS's rate limit headers and the account's
// market records, so replicas and restarted servers do not have to share any state.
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
	// Request is the priority of a write that starts a deal, which is an rfp or a bid.
	Request
	// Edit is the priority of a write that creates or changes a deployment without releasing a
	// guest.
	Edit
	// Progress is the priority of a write that continues or abandons a deal, or deletes a
	// deployment's record.
	Progress
	// Essential is the priority of a release, a final receipt or a heartbeat. Such a write is never
	// refused.
	Essential
)

// These constants are measured in the write points of the reference PDS.
const (
	putCost, deleteCost = 2, 1
	// margin is the number of extra points in a reserve. They pay for heartbeats, for failed swaps,
	// and for the first write after a start or a pause. That first write cannot be checked against
	// the reserve, because the remaining points are unknown until the PDS responds. There are two
	// reserves, one for guests and one for open requests, and each includes a margin.
	margin = 20
	// These constants are the points that a write must leave for writes of higher priority. A write
	// with Request priority leaves requestHeadroom, and a write with Background priority leaves
	// backgroundHeadroom.
	requestHeadroom, backgroundHeadroom = 100, 500
)

// Write describes a put of a record, or a deletion if Value is nil.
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

// MarketWrite returns the Write for a market record, and chooses its priority.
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

// Window is the rate limit that the PDS last reported. A PDS has an hourly limit, a daily limit and
// a limit per address. It reports the one with the fewest remaining points. Each of the three
// limits therefore has at least Window.Left points remaining.
type Window struct{ Limit, Left int }

// Allow reports whether a write leaves the points that higher priorities need.
func Allow(window Window, l *Ledger, w Write) bool {
	if w.Priority == Progress && l.closesUnpublished(w) {
		w.Priority = Edit // no points were reserved for it
	}
	return window.leaves(l.owedAfter(w), w)
}

// leaves() reports whether enough points would remain for the given reserve after w is written.
//
// The reserve is capped below the window's limit. For a large account, releasing all guests can
// cost more points than one window provides. Without the cap, such an account could never write
// again.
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
