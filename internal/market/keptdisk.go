package market

import (
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
)

// FeatureKeep is a feature that an offering record can list. It means that the bidder keeps the
// disks of ended guests, and can undelete them.
const FeatureKeep = "keep"

// KeptUntil returns the time until which the bidder keeps the disk, according to a final receipt.
// It returns the zero time if the receipt does not contain that time.
func KeptUntil(r *socialweb.MarketReceipt) time.Time {
	if !IsFinal(r.State) || r.KeptUntil == nil || r.Disk == nil {
		return time.Time{}
	}
	at, _ := time.Parse(time.RFC3339, *r.KeptUntil) // The lexicon checks the format.
	return at
}
