package reserve

import (
	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/lexicons"
)

// collections are the collections that a Ledger is built from.
var collections = []string{lexicons.MarketRFP, lexicons.MarketBid, lexicons.MarketAward, lexicons.MarketReceipt}

// Ledger tracks the writes that an account's deals still require. A deal is an rfp with its award,
// or a bid with its receipt. The zero value is an empty ledger.
type Ledger struct {
	deals map[dealKey]deal
	total reservedPoints
}

// dealKey identifies an rfp and its award, or a bid and its receipt. Both records of a pair have
// the same record key.
type dealKey struct {
	bidder bool
	rkey   string
}

type deal struct {
	published bool  // the rfp or bid exists
	stage     stage // the stage of the award or receipt
}

type stage int

const (
	undecided stage = iota
	awarded
	claimed
	held
	finished
)

// reservedPoints contains the write points that must remain available. Its "guests" field is the
// cost of releasing all guests. Its "requests" field is the cost of fulfilling all open requests
// and then releasing their guests.
type reservedPoints struct{ guests, requests int }

func (d deal) owed() reservedPoints {
	switch {
	case d.stage == awarded: // two puts remain: the edit or deletion of the deployment, and the release
		return reservedPoints{guests: 2 * putCost}
	case d.stage == claimed: // two puts remain: the held receipt and the final receipt
		return reservedPoints{guests: 2 * putCost}
	case d.stage == held:
		return reservedPoints{guests: putCost}
	case d.stage == undecided && d.published: // three puts remain: the award or the claim, and the two puts above
		return reservedPoints{requests: 3 * putCost}
	}
	return reservedPoints{}
}

// stageOf returns the stage of an award or a receipt.
func stageOf(collection string, value map[string]any) stage {
	switch state := value["state"]; {
	case value == nil:
		return undecided
	case collection == lexicons.MarketAward && value["release"] == nil:
		return awarded
	case collection == lexicons.MarketAward, state == "released", state == "ended", state == "failed":
		return finished
	case state == "claimed":
		return claimed
	}
	return held
}

// Record updates the ledger with a record's new value. A nil value means that the record was
// deleted. Records that are not part of a deal are ignored.
func (l *Ledger) Record(key atproto.Key, value map[string]any) {
	if l.deals == nil {
		l.deals = map[dealKey]deal{}
	}
	l.total = l.owedAfter(Write{Key: key, Value: value})
	k, d := l.dealAfter(key, value)
	if l.deals[k] = d; d == (deal{}) {
		delete(l.deals, k)
	}
}

func (l *Ledger) dealAfter(key atproto.Key, value map[string]any) (dealKey, deal) {
	k := dealKey{key.Collection == lexicons.MarketBid || key.Collection == lexicons.MarketReceipt, key.RKey}
	d := l.deals[k]
	switch key.Collection {
	case lexicons.MarketRFP, lexicons.MarketBid:
		d.published = value != nil
	case lexicons.MarketAward, lexicons.MarketReceipt:
		d.stage = stageOf(key.Collection, value)
	}
	return k, d
}

func (l *Ledger) owedAfter(w Write) reservedPoints {
	k, d := l.dealAfter(w.Key, w.Value)
	before, after := l.deals[k].owed(), d.owed()
	return reservedPoints{l.total.guests - before.guests + after.guests, l.total.requests - before.requests + after.requests}
}

// closesUnpublished reports whether w closes an rfp that was never published. An rfp is closed by
// writing an award without a bid.
func (l *Ledger) closesUnpublished(w Write) bool {
	return w.Key.Collection == lexicons.MarketAward && w.Value["bid"] == nil && !l.deals[dealKey{rkey: w.Key.RKey}].published
}
