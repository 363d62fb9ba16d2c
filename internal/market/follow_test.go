package market_test

import (
	"errors"
	"net/http"
	"sync"
	"testing"
	"time"

	testingclock "k8s.io/utils/clock/testing"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/lexicons"
)

// followAlice subscribes to the events of the first account on the PDS. It returns a channel of
// record keys, and the fake clock that the subscription uses.
func followAlice(t *testing.T, pds *testpds.Server, dialer pdsnet.Dialer) (chan atproto.Key, *testingclock.FakeClock) {
	t.Helper()
	there, clock, keys := &home{}, testingclock.NewFakeClock(time.Now()), make(chan atproto.Key, 100)
	there.pds.Store(pds)
	n := market.NewNetwork(market.NetworkConfig{Identities: there, Keys: atproto.NewKeys(there, nil), HTTP: http.DefaultClient, Dialer: dialer, Clock: clock})
	var following sync.WaitGroup
	t.Cleanup(n.Wait)
	t.Cleanup(following.Wait)
	following.Go(func() { n.Follow(t.Context(), pds.Accounts[0].DID, func(key atproto.Key) { keys <- key }) })
	return keys, clock
}

// nextKey calls the given function repeatedly until a key arrives on the channel, and returns that
// key.
func nextKey(t *testing.T, keys chan atproto.Key, act func()) atproto.Key {
	t.Helper()
	testwait.Until(t, "a notification", func() error {
		if len(keys) > 0 {
			return nil
		}
		act()
		return errors.New("none yet")
	})
	return <-keys
}

func TestFollowPollsABusyPDS(t *testing.T) {
	pds := testpds.StartDev(t, testpds.Options{Accounts: []string{"alice", "stranger"}})
	alice, stranger := pds.Clients()["alice"], pds.Clients()["stranger"]
	keys, clock := followAlice(t, pds, pdsnet.NewDialer(true))
	nextKey(t, keys, func() {})
	nextKey(t, keys, func() { stranger.Post(t, 200) }) // the switch to polling sends a Gap

	alice.Post(t, 10)
	want := atproto.Key{Collection: lexicons.MarketRFP, RKey: "a"}
	alice.Put(t, want.Collection, want.RKey, map[string]any{})
	if got := nextKey(t, keys, func() { clock.Step(5 * time.Second) }); got != want {
		t.Errorf("got %v, want %v and no resync", got, want)
	}
}

func TestFollowReportsAnOutage(t *testing.T) {
	keys, clock := followAlice(t, testpds.StartDev(t, testpds.Options{}), pdsnet.NewDialer(false)) // this dialer rejects loopback addresses
	if got := nextKey(t, keys, func() { clock.Step(10 * time.Second) }); got != (atproto.Key{}) {
		t.Errorf("got %v, want the empty key", got)
	}
}
