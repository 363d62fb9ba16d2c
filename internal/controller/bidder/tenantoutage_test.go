package bidder

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	socialwebv1alpha1 "socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// tenantReasonAfter advances the clock, reconciles k, and returns the reason of the offer's
// condition TenantsReachable, or "".
func (in *installation) tenantReasonAfter(d time.Duration, k Key) string {
	in.clock.SetTime(in.clock.Now().Add(d))
	in.ready(k)
	if c := meta.FindStatusCondition(in.offers["offer"].Status.Conditions, v1alpha1.ConditionTenantsReachable); c != nil {
		return c.Reason
	}
	return ""
}

func TestOfferNamesWhyATenantCannotBeRead(t *testing.T) {
	for want, err := range map[string]error{
		socialwebv1alpha1.ReasonDirectoryUnavailable: atproto.ErrDirectoryUnavailable,
		socialwebv1alpha1.ReasonPeerPDSUnavailable:   atproto.ErrUnavailable,
		socialwebv1alpha1.ReasonPeerInactive:         atproto.ErrRepoInactive,
		socialwebv1alpha1.ReasonPeerUnusable:         atproto.ErrBadData,
	} {
		for _, k := range []Key{guestKey, {Offer: "offer", Requester: alice}} {
			in := newInstallation(t, false)
			in.requester.readErr, in.listErr = err, err
			require.Empty(t, in.tenantReasonAfter(0, k))
			require.Empty(t, in.tenantReasonAfter(time.Minute, k), "a short outage")
			require.Equal(t, want, in.tenantReasonAfter(time.Minute, k), "%v", k)
			require.Nil(t, in.guest.DeletionTimestamp)
			in.requester.readErr, in.listErr = nil, nil
			require.Empty(t, in.tenantReasonAfter(time.Minute, k))
		}
	}
}

func TestRequesterWithoutGuestsMayBeOffline(t *testing.T) {
	const idle = "did:plc:ewvi7nxzyoun6zhxrhs64oiz"
	for err, want := range map[error]string{atproto.ErrUnavailable: "", atproto.ErrDirectoryUnavailable: socialwebv1alpha1.ReasonDirectoryUnavailable} {
		in := newInstallation(t, false)
		in.offers["offer"].Spec.Requesters, in.listErr = []string{alice, idle}, err
		k := Key{Offer: "offer", Requester: idle}
		in.tenantReasonAfter(0, k)
		require.Equal(t, want, in.tenantReasonAfter(time.Hour, k))
	}
}

func TestOnlyAnOpenOfferDependsOnTheJetstream(t *testing.T) {
	for requester, want := range map[string]string{Anyone: reasonJetstreamDown, alice: reasonPublished} {
		in := newInstallation(t, false)
		in.offers["offer"].Spec.Requesters = []string{requester}
		in.r.JetstreamDown = func() bool { return true }
		require.Equal(t, want, in.ready().Reason)
	}
}

func TestOfferNamesTheDirectoryAlthoughReadsWork(t *testing.T) {
	in, k := newInstallation(t, false), Key{Offer: "offer", Requester: alice}
	for _, want := range []string{socialwebv1alpha1.ReasonDirectoryUnavailable, ""} {
		in.r.DirectoryDown = func(string) bool { return want != "" }
		require.Equal(t, want, in.tenantReasonAfter(0, k))
	}
}

func TestWhichRequestsReportAnOutage(t *testing.T) {
	const stranger = "did:plc:ewvi7nxzyoun6zhxrhs64oiz"
	for name, tc := range map[string]struct {
		did, state string
		err        error
		want       bool
	}{
		"a claim":                   {stranger, market.ReceiptClaimed, atproto.ErrUnavailable, true},
		"a claim that has failed":   {stranger, market.ReceiptFailed, atproto.ErrUnavailable, false},
		"a stranger's PDS":          {stranger, "", atproto.ErrUnavailable, false},
		"a stranger's own document": {"did:web:example.com", "", atproto.ErrDirectoryUnavailable, false},
		"the shared directory":      {stranger, "", atproto.ErrDirectoryUnavailable, true},
	} {
		r, k, s := &requestReconciler{}, Key{Requester: tc.did}, runningGuest(t)
		s.Remote.Err, s.Receipt.Value.State = tc.err, tc.state
		if tc.state == "" {
			s.Receipt = nil
		}
		r.backoff.next(k, s.Now.Add(-time.Hour))
		require.Equal(t, tc.want, r.requestOutage(k, s) != "", name)
	}
}

func TestOpenBidIsPolledLessOftenAsItAges(t *testing.T) {
	for age, delay := range map[time.Duration]time.Duration{0: 30 * time.Second, 4 * time.Minute: time.Minute, time.Hour: 5 * time.Minute} {
		require.Equal(t, start.Add(delay), pollForAward(start.Add(-age), start, start.Add(time.Hour)))
	}
	require.Equal(t, start.Add(time.Second), pollForAward(start, start, start.Add(time.Second)))
}
