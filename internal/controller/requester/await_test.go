package requester

import (
	"strings"
	"testing"

	"socialweb.computer/infra-apiserver/internal/market"
)

func TestAContractShowsWhyItsGuestIsLate(t *testing.T) {
	s := awarded(t)
	s.receipt(market.ReceiptClaimed).Value.Reason = new("No bootable device\x1b[2J")
	const want = `"No bootable device\x1b[2J"`
	if s.decide(); s.Contract.Status.Message != "waiting for the guest: "+want {
		t.Errorf("message while waiting = %q, want the bidder's quoted reason", s.Contract.Status.Message)
	}
	s.Now = s.Now.Add(defaultReady)
	if s.decide(); !strings.HasSuffix(s.Contract.Status.Attempt.ClosedBecause, "within 10m0s: "+want) {
		t.Errorf("closedBecause after the timeout = %q, want the bidder's quoted reason", s.Contract.Status.Attempt.ClosedBecause)
	}
}
