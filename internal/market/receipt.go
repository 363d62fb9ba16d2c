package market

// These are the states of a receipt.
const (
	// ReceiptClaimed means that an installation has claimed the award and is creating the guest.
	ReceiptClaimed = "claimed"
	// ReceiptHeld means that the guest has started, and that the receipt lists its endpoints.
	ReceiptHeld = "held"
	// ReceiptReleased means that the guest was deleted because the requester released it.
	ReceiptReleased = "released"
	// ReceiptEnded means that the guest powered itself off.
	ReceiptEnded = "ended"
	// ReceiptFailed means that the bidder could not create the guest, lost it or deleted it.
	ReceiptFailed = "failed"
)

// IsFinal reports whether a receipt state means that the guest no longer runs.
func IsFinal(state string) bool {
	return state == ReceiptReleased || state == ReceiptEnded || state == ReceiptFailed
}
