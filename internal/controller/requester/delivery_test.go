package requester

import (
	"strings"
	"testing"
	"time"

	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// In this test, the requester stops before it has set the phase to Held. The guest ends while the
// requester is down. After the restart, the contract must finish with the guest's outcome. No
// second attempt may start.
func TestGuestEndsBeforeHeld(t *testing.T) {
	for name, c := range map[string]struct {
		accepted bool
		state    string
		code     *int64
		want     v1alpha1.ComputeContractPhase
	}{
		"job succeeded":            {true, market.ReceiptEnded, new(int64(0)), v1alpha1.ComputeReleased},
		"job failed":               {true, market.ReceiptEnded, new(int64(3)), v1alpha1.ComputeFailed},
		"no exit code":             {true, market.ReceiptEnded, nil, v1alpha1.ComputeReleased},
		"bidder lost the guest":    {true, market.ReceiptFailed, nil, v1alpha1.ComputeFailed},
		"status from an old store": {false, market.ReceiptEnded, new(int64(0)), v1alpha1.ComputeReleased},
	} {
		t.Run(name, func(t *testing.T) {
			s := awarded(t)
			s.Contract.Spec.UserData = "#!/bin/sh"
			if c.accepted {
				s.receipt(market.ReceiptHeld)
				s.decide()
			}
			s.receipt(c.state).Value.ExitCode = c.code
			s.Now, s.GuestErr = start.Add(time.Hour), errUnavailable
			s.decide()
			s.decide()
			got := s.Contract.Status
			if got.Phase != c.want || got.Attempt.Number != 1 || c.code != nil && (got.ExitCode == nil || int64(*got.ExitCode) != *c.code) {
				t.Errorf("got %+v, want phase %s in attempt 1", got, c.want)
			}
		})
	}
}

// An earlier version of the requester could accept a receipt and then close the attempt without an
// outcome. Such a contract must fail instead of starting another attempt.
func TestNoAttemptFollowsAnAcceptedReceipt(t *testing.T) {
	s := awarded(t)
	s.receipt(market.ReceiptHeld)
	s.decide()
	s.Contract.Status.Attempt.ClosedAt = s.Contract.Status.Attempt.AwardedAt
	s.receipt(market.ReceiptReleased)
	if s.decide(); s.Contract.Status.Phase != v1alpha1.ComputeFailed {
		t.Errorf("got %+v, want Failed", s.Contract.Status)
	}
}

func TestGuestThatNeverAcceptsALoginIsReplaced(t *testing.T) {
	s := awarded(t)
	s.receipt(market.ReceiptHeld)
	s.LoginErr = errUnavailable
	if s.decide(); s.Contract.Status.Receipt != nil || s.Contract.Status.Attempt.ClosedAt != nil {
		t.Fatalf("got %+v, want an open attempt without a receipt", s.Contract.Status)
	}
	s.Now = start.Add(defaultReady)
	if s.decide(); strings.Contains(s.Contract.Status.Message, errUnavailable.Error()) {
		t.Errorf("the dial error is published: %s", s.Contract.Status.Message)
	}
	if s.decide(); s.Contract.Status.Attempt.Number != 2 {
		t.Errorf("got %+v, want a second attempt", s.Contract.Status.Attempt)
	}
}
