package market

import (
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
)

// FeatureKeep is a feature that an offering record can list. It means that the bidder keeps the
// disks of ended guests, and can undelete them.
const FeatureKeep = "keep"

// KeptUntil returns the time at which the bidder stops keeping the disk. It reads that time from a
// final receipt, and returns the zero time if the receipt has none.
func KeptUntil(r *socialweb.MarketReceipt) time.Time {
	if !IsFinal(r.State) || r.KeptUntil == nil || r.Disk == nil {
		return time.Time{}
	}
	at, _ := time.Parse(time.RFC3339, *r.KeptUntil) // The lexicon checks the format.
	return at
}
