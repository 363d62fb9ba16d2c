package bidder

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	clocktesting "k8s.io/utils/clock/testing"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/testutil/testlimit"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// flakyAccount is an account whose reads or writes can fail.
type flakyAccount struct {
	records
	readErr, writeErr error
}

func (a *flakyAccount) Get(_ context.Context, key atproto.Key) (*atproto.Record, error) {
	return a.records[key], a.readErr
}

func (a *flakyAccount) Put(ctx context.Context, key atproto.Key, value map[string]any, was string) error {
	if a.writeErr != nil {
		return a.writeErr
	}
	return a.records.Put(ctx, key, value, was)
}

// An installation simulates a bidder that has just started. The bidder hosts one guest, whose
// receipt is in the state "held". The installation also simulates that guest's requester.
type installation struct {
	*provider
	t                  *testing.T
	r                  *Reconciler
	clock              *clocktesting.FakePassiveClock
	account, requester flakyAccount
	guest              *v1alpha1.ManagedDeployment
	following          []string
	listErr            error
}

var guestKey = Key{Offer: "offer", Requester: alice, RKey: "x-1"}

func newInstallation(t *testing.T, isReleased bool) *installation {
	s := runningGuest(t)
	s.Offer.Status.DID = us
	in := &installation{
		t: t, guest: s.Deployment, clock: clocktesting.NewFakePassiveClock(start),
		account: flakyAccount{records: records{}}, requester: flakyAccount{records: records{}},
		provider: &provider{offers: map[string]*v1alpha1.ComputeOffer{"offer": s.Offer}, guests: map[string][]*v1alpha1.ManagedDeployment{"offer": {s.Deployment}}},
	}
	in.r = NewReconciler(&Environment{API: in, Remote: in, Clock: in.clock, Enqueue: func(Key) {}, Follow: func(_ Key, dids []string) { in.following = dids }})
	award := s.Remote.Award.Value
	if award.CreatedAt = s.stamp(); isReleased {
		award.Release = &socialweb.MarketAward_Release{At: s.stamp()}
	}
	_, awardErr := market.Put(t.Context(), &in.requester, alice, atproto.Key{Collection: lexicons.MarketAward, RKey: guestKey.RKey}, award, "")
	_, err := market.Put(t.Context(), &in.account, us, atproto.Key{Collection: lexicons.MarketReceipt, RKey: in.guest.Name}, s.Receipt.Value, "")
	if err := errors.Join(awardErr, err); err != nil {
		t.Fatal(err)
	}
	return in
}

func (in *installation) Own(string, string) (market.Own, error) { return &in.account, nil }

func (in *installation) Delete(context.Context, string, *v1alpha1.ManagedDeployment) error {
	in.guest.DeletionTimestamp = new(metav1.NewTime(start))
	return nil
}

func (in *installation) Read(ctx context.Context, _ string, key atproto.Key) (*atproto.Record, error) {
	return in.requester.Get(ctx, key)
}

func (in *installation) ReadFresh(ctx context.Context, did string, key atproto.Key) (*atproto.Record, error) {
	return in.Read(ctx, did, key)
}

func (in *installation) List(ctx context.Context, _, collection string) (map[string]*atproto.Record, error) {
	if in.listErr != nil {
		return nil, in.listErr
	}
	return in.requester.List(ctx, collection)
}

// ready reconciles the given keys, and then reconciles the offer. It returns the offer's
// Ready condition.
func (in *installation) ready(keys ...Key) metav1.Condition {
	for _, k := range append(keys, guestKey.offerKey()) {
		if _, err := in.r.Reconcile(in.t.Context(), k); err != nil && !apierrors.IsTooManyRequests(err) && !errors.Is(err, errUnavailable) {
			in.t.Fatal(err)
		}
	}
	return readyCondition(in.offers["offer"])
}

var errLimited = testlimit.Exceeded(3000)

func TestReleaseNeedsNothingOfTheOffer(t *testing.T) {
	for name, fault := range map[string]func(*installation){
		"rate limited":         func(in *installation) { in.account.writeErr, in.offers["offer"].Spec.Address = errLimited, "new.test" },
		"own PDS unavailable":  func(in *installation) { in.account.readErr = errUnavailable },
		"AtprotoRepo missing":  func(in *installation) { in.noAccount, in.account.readErr = true, errUnavailable },
		"offer deleted":        func(in *installation) { in.offers["offer"].DeletionTimestamp = new(metav1.NewTime(start)) },
		"requester not listed": func(in *installation) { in.offers["offer"].Spec.Requesters = nil },
	} {
		for _, isReleased := range []bool{false, true} {
			in := newInstallation(t, isReleased)
			fault(in)
			in.ready(guestKey)
			if stopped := in.guest.DeletionTimestamp != nil; stopped != isReleased || !slices.Contains(in.following, alice) {
				t.Errorf("%s: released %t, stopped %t, following %v", name, isReleased, stopped, in.following)
			}
		}
	}
}

func TestRateLimitBecomesACondition(t *testing.T) {
	in := newInstallation(t, false)
	in.offers["offer"].Spec.Address = "new.test"
	for _, keys := range [][]Key{nil, {guestKey}} { // first the offering is refused, then a receipt
		in.account.writeErr = apierrors.NewTooManyRequests("too many concurrent writes", 1)
		if c := in.ready(keys...); c.Reason == reasonRateLimited {
			t.Errorf("%v: a busy server is blamed on the PDS: %+v", keys, c)
		}
		in.account.writeErr = errLimited
		if c := in.ready(keys...); c.Reason != reasonRateLimited || in.ready(keys...) != c {
			t.Errorf("%v: want a stable RateLimited, got %+v", keys, c)
		}
		in.account.writeErr = nil
		if c := in.ready(keys...); c.Reason != reasonPublished {
			t.Errorf("%v: condition after the rate limit = %+v, want Published", keys, c)
		}
	}
}

func TestBackoff(t *testing.T) {
	for name, c := range map[string]struct {
		key   Key
		fault func(*installation)
		last  time.Duration
	}{
		"requester unavailable": {guestKey, func(in *installation) { in.requester.readErr = errUnavailable }, maxOutageBackoff},
		"and rate limited":      {guestKey, func(in *installation) { in.requester.readErr, in.account.readErr = errUnavailable, errLimited }, maxOutageBackoff},
		"AtprotoRepo missing":   {guestKey.offerKey(), func(in *installation) { in.noAccount = true }, accountWait},
	} {
		in := newInstallation(t, true)
		c.fault(in)
		var delays []time.Duration
		for range 50 {
			at, err := in.r.Reconcile(t.Context(), c.key)
			if err != nil {
				t.Fatal(err)
			}
			delays = append(delays, at.Sub(in.clock.Now()))
			in.clock.SetTime(at)
		}
		if delays[0] > time.Second || delays[len(delays)-1] != c.last {
			t.Errorf("%s: delays = %v, want them to grow from at most 1s to %s", name, delays, c.last)
		}
	}
}

func TestPrivateRequesterIsReported(t *testing.T) {
	directory := httptest.NewServer(http.NotFoundHandler())
	defer directory.Close()
	const did = "did:plc:ewvi7nxzyoun6zhxrhs64oiz"
	in := newInstallation(t, false)
	in.r.Remote = market.NewNetwork(market.NetworkConfig{Identities: &atproto.DIDResolver{PLCURL: directory.URL, HTTP: pdsnet.NewHTTPClient(false)}})
	k := Key{Offer: "offer", Requester: did}
	if c := in.ready(k); c.Reason != reasonPublished {
		t.Errorf("an account that the offer does not name changed its status: %+v", c)
	}
	in.offers["offer"].Spec.Requesters = []string{did}
	if c := in.ready(k); c.Reason != reasonPrivatePDS || !strings.Contains(c.Message, "--allow-private-pds") {
		t.Errorf("condition = %+v, want one that names --allow-private-pds", c)
	}
}

func TestMalformedKeysAreDropped(t *testing.T) {
	in := newInstallation(t, false)
	in.account.readErr = errUnavailable // the queue would log this error with the key
	for _, k := range []Key{{"", "offer", alice, "a/b"}, {"", "offer", alice, strings.Repeat("a", 513)}, {"", "offer", "did:web:\x1b[2J", "a"}} {
		if again, err := in.r.Reconcile(t.Context(), k); err != nil || !again.IsZero() {
			t.Errorf("%q: requeued at %v with error %v, want the key to be dropped", k, again, err)
		}
	}
}
