// Package lexicons embeds the project's lexicons: the language-independent record schemas that all
// clients share.
package lexicons

import "embed"

// These are the NSIDs of the record collections.
const (
	// Infra is the collection of the kind Infra.
	Infra = "computer.socialweb.infra"
	// EphemeralInfra is the collection of the kind EphemeralInfra.
	EphemeralInfra = "computer.socialweb.ephemeralInfra"

	// Market is the common prefix of the market's collections.
	Market = "computer.socialweb.market."
	// MarketOffering records describe what a bidder offers.
	MarketOffering = Market + "offering"
	// MarketRFP records request a guest.
	MarketRFP = Market + "rfp"
	// MarketBid records offer a guest in response to an rfp.
	MarketBid = Market + "bid"
	// MarketAward records accept a bid, and later release the guest.
	MarketAward = Market + "award"
	// MarketReceipt records confirm an award and report the guest's state.
	MarketReceipt = Market + "receipt"
	// MarketRequester records are the heartbeats of an account that rents guests.
	MarketRequester = Market + "requester"
	// MarketExecutor records name the installation that requests guests for an account's
	// deployments.
	MarketExecutor = Market + "executor"

	// Probe is the collection of the temporary records that test a PDS's support for swapRecord. It has no lexicon.
	Probe = "computer.socialweb.probe"
)

// Records returns the NSIDs of all record collections.
func Records() []string {
	return []string{Infra, EphemeralInfra, MarketOffering, MarketRFP, MarketBid, MarketAward, MarketReceipt, MarketRequester, MarketExecutor}
}

// FS contains the lexicon of each collection at the path of its NSID, such as
// computer/socialweb/infra.json. It also contains the lexicons that they refer to.
//
//go:embed computer com
var FS embed.FS
