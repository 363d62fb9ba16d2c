package market

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/lru"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/events"
	"socialweb.computer/infra-apiserver/lexicons"
)

func TestCachedProofNeverHidesAnEvent(t *testing.T) {
	const did = "did:web:host.example"
	key, now := atproto.Key{Collection: lexicons.MarketReceipt, RKey: "a"}, time.Unix(1000, 0)
	held := &atproto.Record{Value: map[string]any{"state": ReceiptHeld}}
	commit := func(rkey, rev string) events.Event {
		return events.Event{Kind: events.Commit, DID: did, Rev: rev, Ops: []events.Op{{Collection: key.Collection, RKey: rkey}}}
	}
	for name, c := range map[string]struct {
		event events.Event
		kept  bool
	}{
		"an earlier change":       {commit("a", "4"), true},
		"the proven change":       {commit("a", "5"), true},
		"another record":          {commit("b", "6"), true},
		"a later change":          {commit("a", "6"), false},
		"a change without a rev":  {commit("a", ""), false},
		"a gap":                   {events.Event{Kind: events.Gap, DID: Everybody}, false},
		"a new account":           {events.Event{Kind: events.Gap, DID: "did:web:new.example"}, true},
		"a change of the account": {events.Event{Kind: events.Account, DID: did}, false},
	} {
		for _, duringRead := range []bool{false, true} {
			cache := proofCache{entries: lru.New(maxProofs)}
			done := cache.begin(did, key, now)
			if duringRead {
				cache.observe(c.event)
			}
			done(held, "5")
			if !duringRead {
				cache.observe(c.event)
			}
			require.Equal(t, c.kept, cache.get(did, key, now) != nil, "%s, during the read: %t", name, duringRead)
			require.Nil(t, cache.get(did, key, now.Add(proofTTL)), name)
		}
	}

	cache := proofCache{entries: lru.New(maxProofs)}
	slow := cache.begin(did, key, now)
	cache.observe(commit("a", "6"))
	cache.begin(did, key, now)(&atproto.Record{Value: map[string]any{"state": ReceiptClaimed}}, "6")
	slow(held, "5")
	require.Nil(t, cache.get(did, key, now), "a claimed receipt, or the result of an overtaken read, is cached")
}
