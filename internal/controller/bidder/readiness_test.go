package bidder

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/klog/v2"
	"k8s.io/klog/v2/ktesting"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// report simulates the hosting controller by setting a condition on the offer.
func (in *installation) report(kind string) {
	meta.SetStatusCondition(&in.offers["offer"].Status.Conditions, metav1.Condition{
		Type: kind, Status: metav1.ConditionFalse, Reason: codeHostDiskFull, Message: "/srv/guests is full",
	})
}

// addRequest publishes a new rfp and returns its key. The returned function reports whether the rfp
// has a bid.
func (in *installation) addRequest() (k Key, hasBid func() bool) {
	k = Key{Offer: "offer", Requester: alice, RKey: "x-2"}
	_, err := market.Put(in.t.Context(), &in.requester, alice, atproto.Key{Collection: lexicons.MarketRFP, RKey: k.RKey}, aRequest(), "")
	require.NoError(in.t, err)
	in.guest.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReady, Status: metav1.ConditionTrue}}
	return k, func() bool {
		return in.account.records[atproto.Key{Collection: lexicons.MarketBid, RKey: market.BidKey(k.rfpURI())}] != nil
	}
}

func TestProviderProblemPausesBidding(t *testing.T) {
	in := newInstallation(t, true)
	var enqueued []Key
	in.r.Enqueue = func(k Key) { enqueued = append(enqueued, k) }
	k, hasBid := in.addRequest()
	require.Equal(t, reasonPublished, in.ready().Reason)

	in.report(v1alpha1.ConditionProviderReady)
	in.ready()
	c := in.ready(k, guestKey)
	require.Equal(t, codeHostDiskFull, c.Reason)
	require.Equal(t, "bidding is paused: /srv/guests is full", c.Message)
	require.False(t, hasBid(), "the offer has bid")
	require.NotNil(t, in.guest.DeletionTimestamp, "a released guest must still be deleted")
	require.Equal(t, "HostDiskFull (the host's disk is full)", in.account.records[offeringKey].Value["unavailable"])

	enqueued = nil
	meta.RemoveStatusCondition(&in.offers["offer"].Status.Conditions, v1alpha1.ConditionProviderReady)
	require.Equal(t, reasonPublished, in.ready().Reason)
	require.True(t, slices.Contains(enqueued, k), "the declined request must be enqueued")
	in.ready(k)
	require.True(t, hasBid(), "the offer has not bid after its recovery")
	require.NotContains(t, in.account.records[offeringKey].Value, "unavailable")
}

func TestOneBrokenImageDoesNotPauseBidding(t *testing.T) {
	in := newInstallation(t, false)
	k, hasBid := in.addRequest()
	in.report(v1alpha1.ConditionImagesReady)
	require.Equal(t, metav1.ConditionFalse, in.ready(k).Status)
	require.True(t, hasBid(), "the offer has not bid")
}

// doubtedAccount is an API whose AtprotoRepo has conditions that suggest an outage.
type doubtedAccount struct{ *installation }

func (doubtedAccount) Account(context.Context, string, string) (did, reason string, err error) {
	return us, "disconnected", nil
}

func TestOfferIsNotReadyWhileItsPDSIsUnreachable(t *testing.T) {
	for _, atStart := range []bool{true, false} {
		in := newInstallation(t, false)
		in.r.AccountInterval = accountInterval
		logger := ktesting.NewLogger(t, ktesting.NewConfig(ktesting.BufferLogs(true), ktesting.Verbosity(0)))
		reconcile := func() string {
			at, err := in.r.Reconcile(klog.NewContext(t.Context(), logger), guestKey.offerKey())
			require.NoError(t, err)
			require.WithinRange(t, at, in.clock.Now(), in.clock.Now().Add(accountInterval))
			in.clock.SetTime(at)
			return readyCondition(in.offers["offer"]).Reason
		}
		if !atStart {
			in.r.API = doubtedAccount{in}
			require.Equal(t, reasonPublished, reconcile())
		}
		in.account.readErr = apierrors.NewServiceUnavailable("no route to host")
		for range 50 {
			require.Equal(t, reasonPDSUnreachable, reconcile())
			in.r.API = in
		}
		in.account.readErr = nil
		require.Equal(t, reasonPublished, reconcile())
		log := logger.GetSink().(ktesting.Underlier).GetBuffer().String()
		require.Equal(t, 1, strings.Count(log, networkRemedy), log)
		require.Equal(t, 1, strings.Count(log, "The offer is ready"), log)
	}
}

func TestOfferIsNotReadyWhileAllRequestersAreUnreachable(t *testing.T) {
	directory := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer directory.Close()
	first := Key{Offer: "offer", Requester: "did:plc:ewvi7nxzyoun6zhxrhs64oiz"}
	second := Key{Offer: "offer", Requester: "did:plc:z72i7hdynmk6r22z27h6tvur"}
	in := newInstallation(t, false)
	in.guests, in.offers["offer"].Spec.Requesters = nil, []string{first.Requester, second.Requester}
	in.r.Remote = market.NewNetwork(market.NetworkConfig{Identities: &atproto.DIDResolver{PLCURL: directory.URL, HTTP: pdsnet.NewHTTPClient(true)}})

	require.Equal(t, reasonPublished, in.ready(first, second).Reason, "a brief outage must not affect the offer")
	in.clock.SetTime(start.Add(requesterGrace))
	require.Equal(t, reasonPublished, in.ready(first).Reason, "the outage of one requester must not affect the offer")
	require.Equal(t, reasonRequestersUnreachable, in.ready(second).Reason)
	in.r.Remote = in
	require.Equal(t, reasonPublished, in.ready(first).Reason)
}
