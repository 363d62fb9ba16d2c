// Package lexicons embeds the project's lexicons: the language-independent record schemas that all
// clients share.
package lexicons

import "embed"

// NSIDs of the record collections.
const (
	// Infra is the collection of the kind Infra.
	Infra = "computer.socialweb.infra"
	// EphemeralInfra is the collection of the kind EphemeralInfra.
	EphemeralInfra = "computer.socialweb.ephemeralInfra"

	// Market is what the collections of the market begin with.
	Market = "computer.socialweb.market."
	// MarketOffering says what a bidder has on offer.
	MarketOffering = Market + "offering"
	// MarketRFP asks for a guest.
	MarketRFP = Market + "rfp"
	// MarketBid offers the guest that an rfp asks for.
	MarketBid = Market + "bid"
	// MarketAward takes a bid, and gives the guest back.
	MarketAward = Market + "award"
	// MarketReceipt confirms an award, and tells what became of the guest.
	MarketReceipt = Market + "receipt"
	// MarketRequester is the sign of life of who holds guests.
	MarketRequester = Market + "requester"
	// MarketExecutor names the installation that requests guests for an account's records.
	MarketExecutor = Market + "executor"

	// Probe is the collection of the temporary records that test a PDS's support for swapRecord. It has no lexicon.
	Probe = "computer.socialweb.probe"
)

// Records are the NSIDs of all record collections.
func Records() []string {
	return []string{Infra, EphemeralInfra, MarketOffering, MarketRFP, MarketBid, MarketAward, MarketReceipt, MarketRequester, MarketExecutor}
}

// FS holds the lexicon of each collection at its NSID's path, for example
// computer/socialweb/infra.json, and those that they refer to.
//
//go:embed computer com
var FS embed.FS
