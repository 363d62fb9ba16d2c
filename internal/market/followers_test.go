package market_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/lexicons"
)

// In this test, the last work queue key stops following an account. The subscription to the account
// must stay open for a while, so that the next key can reuse it. A new subscription would start
// with a Gap event, which enqueues every key that follows the account.
func TestSubscriptionOutlivesItsLastKey(t *testing.T) {
	n, alice, _, clock := onePDS(t)
	enqueued := make(chan string, 100)
	f := market.NewFollowers(n, func(k string) { enqueued <- k })
	ctx, stop := context.WithCancel(t.Context())
	stopped := make(chan struct{})
	go func() { defer close(stopped); f.Run(ctx) }()
	defer func() { stop(); <-stopped; n.Wait() }()

	f.Follow("first", "a", []string{alice.DID})
	require.Equal(t, "first", <-enqueued)
	f.Follow("first", "", nil)
	f.Follow("unrelated", "b", []string{alice.DID})
	f.Follow("second", "c", []string{alice.DID})
	writes := 0
	testwait.Until(t, "the event of a record", func() error { // the PDS may not be sending events yet
		if writes++; len(enqueued) > 0 {
			return nil
		}
		alice.Put(t, lexicons.MarketBid, "c", map[string]any{"n": writes})
		return errors.New("nothing is enqueued")
	})
	f.Follow("unrelated", "", nil)
	f.Follow("second", "", nil)
	for len(enqueued) > 0 {
		require.Equal(t, "second", <-enqueued)
	}

	testwait.Until(t, "the end of the unused subscription", func() error {
		if clock.Step(time.Minute); n.OpenStreams() > 0 {
			return errors.New("the stream is open")
		}
		return nil
	})
}
