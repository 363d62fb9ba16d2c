package market_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bluesky-social/indigo/atproto/identity"
	testingclock "k8s.io/utils/clock/testing"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/lexicons"
)

// home is an IdentitySource that resolves every account to the same test PDS.
type home struct {
	pds atomic.Pointer[testpds.Server]
}

func (h *home) Resolve(ctx context.Context, did string) (*identity.Identity, error) {
	return (&atproto.DIDResolver{PLCURL: h.pds.Load().PLCURL, HTTP: http.DefaultClient}).Resolve(ctx, did)
}

// counted is an HTTP transport that counts requests and can simulate an outage.
type counted struct {
	sent atomic.Int32
	down atomic.Bool
}

func (c *counted) RoundTrip(r *http.Request) (*http.Response, error) {
	if c.sent.Add(1); c.down.Load() {
		return nil, errors.New("no route to host")
	}
	return http.DefaultTransport.RoundTrip(r)
}

// onePDS returns a Network with a fake clock, and an account on an embedded PDS.
func onePDS(t *testing.T) (n *market.Network, alice *testpds.Client, sent *counted, clock *testingclock.FakeClock) {
	t.Helper()
	pds := testpds.StartDev(t, testpds.Options{})
	there := &home{}
	there.pds.Store(pds)
	sent, clock = &counted{}, testingclock.NewFakeClock(time.Now())
	return market.NewNetwork(market.NetworkConfig{
		Identities: there, Keys: atproto.NewKeys(there, nil), HTTP: &http.Client{Transport: sent}, Dialer: pdsnet.NewDialer(true), Clock: clock,
	}), pds.Clients()["alice"], sent, clock
}

func TestNetwork(t *testing.T) {
	n, alice, sent, clock := onePDS(t)
	key := atproto.Key{Collection: lexicons.MarketRequester, RKey: "holder"}
	cid := alice.Put(t, key.Collection, key.RKey, map[string]any{"$type": key.Collection, "refreshedAt": "2026-12-01T00:00:00Z", "termSeconds": 604800})

	if r, err := n.Read(t.Context(), alice.DID, key); err != nil || r == nil || r.CID != cid {
		t.Errorf("Read = %v, %v; want the record", r, err)
	}
	other := atproto.Key{Collection: key.Collection, RKey: "other"}
	if r, err := n.Read(t.Context(), alice.DID, other); err != nil || r != nil {
		t.Errorf("Read of a missing record = %v, %v; want nil", r, err)
	}
	if all, err := n.List(t.Context(), alice.DID, key.Collection); err != nil || len(all) != 1 || all["holder"].CID != cid {
		t.Errorf("List = %v, %v; want only the written record", all, err)
	}

	// Read serves a recently verified record from its cache, but never caches the absence of a
	// record. ReadFresh always calls the PDS.
	for i, read := range []func() (*atproto.Record, error){
		func() (*atproto.Record, error) { return n.Read(t.Context(), alice.DID, key) },
		func() (*atproto.Record, error) { return n.Read(t.Context(), alice.DID, other) },
		func() (*atproto.Record, error) { return n.ReadFresh(t.Context(), alice.DID, key) },
	} {
		before := sent.sent.Load()
		if _, err := read(); err != nil || (sent.sent.Load() == before) != (i == 0) {
			t.Errorf("read %d: got %v after %d requests, want only read 0 to use the cache", i, err, sent.sent.Load()-before)
		}
	}
	clock.Step(time.Minute)

	// ReadEach omits an account whose PDS is unavailable. The failure starts a backoff. During the
	// backoff, reads fail without sending a request.
	sent.down.Store(true)
	if each, failed := n.ReadEach(t.Context(), []string{alice.DID}, key); len(each) > 0 || !errors.Is(failed[alice.DID], atproto.ErrUnavailable) {
		t.Errorf("ReadEach during an outage = %v, %v, want only ErrUnavailable", each, failed)
	}
	before := sent.sent.Load()
	if _, err := n.ReadFresh(t.Context(), alice.DID, key); !errors.Is(err, atproto.ErrUnavailable) || sent.sent.Load() != before {
		t.Errorf("got %v after %d requests, want ErrUnavailable without a request", err, sent.sent.Load()-before)
	}
	sent.down.Store(false)
	clock.Step(time.Minute)
	if each, _ := n.ReadEach(t.Context(), []string{alice.DID, "did:plc:aaaaaaaaaaaaaaaaaaaaaaaa"}, key); len(each) != 1 || each[alice.DID].CID != cid {
		t.Errorf("ReadEach after the outage = %v, want only alice's record", each)
	}
}

// In this test, a read fails during a PDS outage and starts a backoff. The PDS then recovers and
// sends an event. The event must clear the backoff, so that the next read succeeds. This matters
// because an event is delivered only once.
func TestReadAfterAnOutage(t *testing.T) {
	n, alice, sent, _ := onePDS(t)
	ctx, end := context.WithCancel(t.Context())
	notified, ended := make(chan struct{}, 100), make(chan struct{})
	go func() {
		defer close(ended)
		n.Follow(ctx, alice.DID, func(atproto.Key) { notified <- struct{}{} })
	}()
	defer n.Wait()
	defer func() { end(); <-ended }()
	<-notified // the first notification means that the stream is connected
	key := atproto.Key{Collection: lexicons.MarketRequester, RKey: "holder"}
	sent.down.Store(true)
	if each, failed := n.ReadEach(t.Context(), []string{alice.DID}, key); len(each) > 0 || !errors.Is(failed[alice.DID], atproto.ErrUnavailable) {
		t.Errorf("ReadEach during an outage = %v, %v, want only ErrUnavailable", each, failed)
	}
	sent.down.Store(false)
	term := 604800
	testwait.Until(t, "a read after an event", func() error { // the first write can precede the PDS's subscription to its own events
		term++
		cid := alice.Put(t, key.Collection, key.RKey, map[string]any{"refreshedAt": "2026-12-01T00:00:00Z", "termSeconds": term})
		select {
		case <-notified:
		case <-time.After(100 * time.Millisecond):
			return errors.New("no event arrived")
		}
		r, err := n.Read(t.Context(), alice.DID, key)
		if err == nil && (r == nil || r.CID != cid) {
			err = fmt.Errorf("Read = %v, want the latest record", r)
		}
		return err
	})
}
