package requester

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/testutil/testlimit"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func requesting(t *testing.T) *scenario {
	s := newScenario(t, &v1alpha1.ComputeContractSpec{}, ann)
	s.decide()
	return s
}

// Timeouts pause while the requester cannot write its records. In this test, writes succeed again
// just before the timeout would expire, and the bidder must still get the full time to respond.
func TestUnwritableRecordsPauseTimeouts(t *testing.T) {
	releasing := func(t *testing.T) *scenario {
		s := held(t)
		s.Contract.Spec.Release = true
		s.decide()
		return s
	}
	for record, begin := range map[string]func(*testing.T) *scenario{"rfp": requesting, "award": awarded, "release": releasing} {
		for reason, failure := range map[string]error{
			v1alpha1.ReasonRepoRateLimited: testlimit.Exceeded(600),
			v1alpha1.ReasonServerBusy:      apierrors.NewTooManyRequests("too many concurrent writes", 1),
			v1alpha1.ReasonRepoUnavailable: apierrors.NewServiceUnavailable("down"),
		} {
			t.Run(record+"/"+reason, func(t *testing.T) {
				s := begin(t)
				phase, w := s.Contract.Status.Phase, newScenarioEnv(s)
				w.repo.err = failure
				for _, at := range []time.Duration{0, 5 * time.Minute} {
					if err := w.reconcileAt(at); !errors.Is(err, failure) {
						t.Fatalf("got %v, want the write error", err)
					}
				}
				if c := condition(s.Contract.Status.Conditions, v1alpha1.ConditionRecordsWritable); c == nil || c.Reason != reason || w.writes != 1 {
					t.Fatalf("got %+v after %d writes, want reason %s after one write", c, w.writes, reason)
				}
				w.repo.err = nil
				if err := errors.Join(w.reconcileAt(9*time.Minute), w.reconcileAt(18*time.Minute)); err != nil {
					t.Fatal(err)
				}
				got := s.Contract.Status
				if got.Phase != phase || got.Attempt.Number != 1 || len(got.Attempt.FailedBidders) > 0 || !meta.IsStatusConditionTrue(got.Conditions, v1alpha1.ConditionRecordsWritable) {
					t.Errorf("got %+v, want the first attempt to continue", got)
				}
			})
		}
	}
}

// In a burst, the rfp waits for other writes. The bidder must get its whole window after that.
func TestBidWindowStartsWithThePublication(t *testing.T) {
	const published = 20 * time.Second
	s := requesting(t)
	w := newScenarioEnv(s)
	for _, step := range []struct {
		at   time.Duration
		want string
	}{{published, v1alpha1.ReasonAsking}, {published + time.Second, v1alpha1.ReasonAsking}, {published + bidWindow, v1alpha1.ReasonNoBid}} {
		require.NoError(t, w.reconcileAt(step.at))
		require.Equal(t, step.want, compute.Reason(s.Contract, v1alpha1.ConditionBidderFound), step.at)
	}
}

// slowBidder has no records. Each read of its account takes a second.
type slowBidder struct{ *scenarioEnv }

func (b slowBidder) ReadEach(context.Context, []string, atproto.Key) (map[string]*atproto.Record, map[string]error) {
	b.clock.SetTime(b.clock.Now().Add(time.Second))
	return map[string]*atproto.Record{ann: nil}, nil
}

func TestAnOfferingThatWasNotReadIsNotCalledUnavailable(t *testing.T) {
	s := requesting(t)
	w := newScenarioEnv(s)
	w.r.Remote = slowBidder{w}
	for _, at := range []time.Duration{0, bidWindow - time.Second/2, bidWindow + time.Second} {
		require.NoError(t, w.reconcileAt(at))
		require.NotContains(t, s.Contract.Status.Message, offeringUnavailable, at)
	}
	require.Contains(t, s.Contract.Status.Message, noOffering)
}

func TestBidWithdrawnDuringRateLimitIsNotAFailure(t *testing.T) {
	s := awarded(t)
	w := newScenarioEnv(s)
	w.repo.err = testlimit.Exceeded(3600)
	_ = w.reconcileAt(0)
	w.repo.err, s.Bids = nil, nil
	err := w.reconcileAt(time.Hour)
	if a := s.Contract.Status.Attempt; err != nil || a.Number != 2 || len(a.FailedBidders) > 0 {
		t.Errorf("got %+v, %v; want a new attempt that includes the bidder", a, err)
	}
}

func TestReachabilityIsReportedWhileRecordsAreUnwritable(t *testing.T) {
	s := held(t)
	w := newScenarioEnv(s)
	w.repo.err = errUnavailable
	for _, reachable := range []bool{false, true} {
		w.r.Reachable = func(Key, *v1alpha1.ComputeContract) *bool { return &reachable }
		_ = w.reconcileAt(0)
		if got := s.Contract.Status; meta.IsStatusConditionFalse(got.Conditions, v1alpha1.ConditionGuestReachable) == reachable || got.Phase != v1alpha1.ComputeHeld {
			t.Errorf("reachable=%t: got %+v", reachable, got)
		}
	}
}

func TestRejectedReceiptMovesToTheNextBidder(t *testing.T) {
	for name, c := range map[string]struct {
		change  func(*scenarioEnv)
		attempt int32
	}{
		"valid":           {func(*scenarioEnv) {}, 1},
		"by the API":      {func(w *scenarioEnv) { w.acceptErr = apierrors.NewInvalid(schema.GroupKind{}, "c", nil) }, 2},
		"by the lexicon":  {func(w *scenarioEnv) { w.s.Receipt.Value.Endpoints[0].Port = 0 }, 2},
		"private address": {func(w *scenarioEnv) { w.checkErr = fmt.Errorf("%w: 10.1.2.3", pdsnet.ErrAddressRefused) }, 2},
	} {
		t.Run(name, func(t *testing.T) {
			s := awarded(t)
			s.receipt(market.ReceiptHeld)
			w := newScenarioEnv(s)
			c.change(w)
			if err := w.reconcileAt(0); err != nil || s.Contract.Status.Attempt.Number != c.attempt {
				t.Errorf("got %+v, %v; want attempt %d", s.Contract.Status.Attempt, err, c.attempt)
			}
			for _, r := range w.repo.records {
				if text := fmt.Sprint(r.Value); strings.Contains(text, "10.1.2.3") {
					t.Errorf("the dial error is published: %s", text)
				}
			}
		})
	}
}

func TestPrivateBidderNamesTheFlag(t *testing.T) {
	s := requesting(t)
	w := newScenarioEnv(s)
	w.r.AddressRefused = func(did string) bool { return did == ann }
	if err := errors.Join(w.reconcileAt(0), w.reconcileAt(bidWindow)); err != nil || !strings.Contains(s.Contract.Status.Message, "--allow-private-pds") {
		t.Errorf("got %q, %v, want a message that names --allow-private-pds", s.Contract.Status.Message, err)
	}
}
