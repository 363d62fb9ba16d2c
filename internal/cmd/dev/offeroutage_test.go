package dev_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	testclock "k8s.io/utils/clock/testing"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/controller/bidder"
	"socialweb.computer/infra-apiserver/internal/controller/hosting"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/provider/fake"
	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testproxy"
	"socialweb.computer/infra-apiserver/lexicons"
	hostingv1alpha1 "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// fillingProvider is a provider whose disk can fill up. It reports a full disk while the field full
// is true.
type fillingProvider struct {
	provider.Provider
	full atomic.Bool
}

func (p *fillingProvider) Health(context.Context, []string) []provider.Problem {
	if p.full.Load() {
		return []provider.Problem{{Code: provider.CodeHostDiskFull, Message: "/srv/guests is full"}}
	}
	return nil
}

// In this test, the bidder and the hosting controller communicate only through the API server, as
// they would in separate processes.
func TestOfferFollowsItsProviderAndItsPDS(t *testing.T) {
	proxy, d := behindProxy(t, testdev.Options{})
	clk, p := testclock.NewFakeClock(time.Now()), &fillingProvider{Provider: &fake.Provider{}}
	bids, err := bidder.New(bidder.Config{Server: d.Config, Network: market.NewNetwork(market.NetworkConfig{}), Clock: clk})
	require.NoError(t, err)
	hosts, err := hosting.New(hosting.Config{Server: d.Config, Host: "host", Providers: map[string]provider.Provider{"fake": p}, Clock: clk})
	require.NoError(t, err)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { assert.NoError(t, bids.Run(t.Context())) })
	running.Go(func() { assert.NoError(t, hosts.Run(t.Context())) })

	offers := d.Hosting.ComputeOffers()
	_, err = offers.Create(t.Context(), &hostingv1alpha1.ComputeOffer{
		ObjectMeta: metav1.ObjectMeta{Name: "offer"},
		Spec: hostingv1alpha1.ComputeOfferSpec{
			RepoRef: hostingv1alpha1.RepoReference{Name: "default"}, Provider: "fake", Images: []hostingv1alpha1.OfferedImage{{Name: "image"}},
		},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	await := func(reason string) {
		t.Helper()
		eventually(t, "the reason "+reason, func(ctx context.Context) (bool, error) {
			clk.Step(10 * time.Second)
			o, err := offers.Get(ctx, "offer", cached)
			ready := meta.FindStatusCondition(o.Status.Conditions, hostingv1alpha1.ConditionReady)
			return ready != nil && ready.Reason == reason, err
		})
	}
	await("Published")

	p.full.Store(true)
	await(provider.CodeHostDiskFull)
	offering, err := d.Repo.GetRecord(t.Context(), atproto.Key{Collection: lexicons.MarketOffering, RKey: "self"})
	require.NoError(t, err)
	require.Equal(t, "HostDiskFull (the host's disk is full)", offering.Value["unavailable"])
	p.full.Store(false)
	await("Published")

	proxy.SetStreams(testproxy.StreamCut)
	proxy.Set(testproxy.Fault{Kind: testproxy.Refused})
	await("PDSUnreachable")
	proxy.Clear()
	proxy.SetStreams(testproxy.StreamPass)
	await("Published")
}
