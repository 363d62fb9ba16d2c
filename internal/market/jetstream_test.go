package market_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorilla/websocket"
	"github.com/stretchr/testify/require"
	testingclock "k8s.io/utils/clock/testing"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/testutil/testjetstream"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/lexicons"
)

// In this test, a work queue key waits for bids from any account, and has no subscription to the
// bidder's account. When Jetstream delivers the bid, the key must be enqueued.
func TestEverybodysBids(t *testing.T) {
	const bidder = "did:plc:aaaaaaaaaaaaaaaaaaaaaaaa"
	jetstream := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c, err := (&websocket.Upgrader{}).Upgrade(w, r, nil)
		if err != nil {
			t.Error(err)
			return
		}
		defer func() { _ = c.Close() }()
		for _, rkey := range []string{"other", "ours"} {
			if err := c.WriteMessage(websocket.TextMessage, fmt.Appendf(nil,
				`{"did":%q,"time_us":1,"kind":"commit","commit":{"rev":"1","operation":"create","collection":%q,"rkey":%q,"cid":"bafy"}}`,
				bidder, lexicons.MarketBid, rkey)); err != nil {
				t.Error(err)
			}
		}
		_, _, _ = c.ReadMessage() // wait until the client disconnects
	}))
	defer jetstream.Close()
	n := market.NewNetwork(market.NetworkConfig{Dialer: pdsnet.NewDialer(true), Jetstream: jetstream.URL})
	enqueued := make(chan string, 10)
	f := market.NewFollowers(n, func(k string) { enqueued <- k })
	f.Follow("contract", "ours", []string{market.Everybody})
	ctx, end := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() { defer close(ended); f.Run(ctx) }()
	defer func() { end(); <-ended }()
	for range 2 { // once for the initial Gap, and once for the bid
		if k := <-enqueued; k != "contract" {
			t.Errorf("enqueued %q, want contract", k)
		}
	}
	if found := f.Announced("ours"); !slices.Equal(found, []string{bidder}) {
		t.Errorf("Announced = %v, want the bidder's DID", found)
	}
}

func TestNewAccountConcernsOnlyItself(t *testing.T) {
	jetstream := httptest.NewServer(testjetstream.Handler(t))
	defer jetstream.Close()
	n := market.NewNetwork(market.NetworkConfig{Dialer: pdsnet.NewDialer(true), Jetstream: jetstream.URL})
	ctx, end := context.WithTimeout(t.Context(), testwait.Timeout)
	defer end()
	var gaps []string
	n.FollowEverybody(ctx, func(did string, _ atproto.Key) {
		if gaps = append(gaps, did); len(gaps) == 2 {
			end()
		}
	}, lexicons.MarketBid)
	require.Equal(t, []string{"", testjetstream.Stranger}, gaps)
}

func TestJetstreamDownFollowsTheConnection(t *testing.T) {
	var down atomic.Bool
	down.Store(true)
	working := testjetstream.Handler(t)
	jetstream := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if down.Load() {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		working.ServeHTTP(w, r)
	}))
	t.Cleanup(jetstream.Close)
	clock := testingclock.NewFakeClock(time.Now())
	n := market.NewNetwork(market.NetworkConfig{Jetstream: jetstream.URL, Dialer: pdsnet.NewDialer(true), Clock: clock})
	var announced atomic.Bool
	var following sync.WaitGroup
	t.Cleanup(following.Wait)
	following.Go(func() {
		n.FollowEverybody(t.Context(), func(string, atproto.Key) { announced.Store(n.JetstreamDown()) }, lexicons.MarketRFP)
	})
	begun := clock.Now()
	for _, want := range []bool{true, false} {
		down.Store(want)
		require.Eventually(t, func() bool {
			clock.Step(10 * time.Second)
			return announced.Load() == want
		}, time.Minute, time.Millisecond)
		require.GreaterOrEqual(t, clock.Since(begun), 2*time.Minute, "a short outage is not reported")
	}
}
