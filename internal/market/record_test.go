package market_test

import (
	"reflect"
	"testing"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/lexicons"
)

func TestURIs(t *testing.T) {
	key := atproto.Key{Collection: lexicons.MarketRFP, RKey: "x-1"}
	uri := market.URI("did:web:alice.test", key)
	if did, back := market.SplitURI(uri); did != "did:web:alice.test" || back != key {
		t.Errorf("SplitURI(%s) = %s, %v; want the original DID and key", uri, did, back)
	}
	// Other accounts can write malformed URIs. SplitURI must return an empty DID for them.
	for _, bad := range []string{"", "at://", "at://alice.test/a/b", "https://did:web:x/a/b", "at://did:web:x/a", "at://did:web:x/a/b/c"} {
		if did, key := market.SplitURI(bad); did != "" {
			t.Errorf("SplitURI(%q) = %s, %v; want an empty DID", bad, did, key)
		}
	}
}

// TestBidKey checks that a bid's record key matches the definition in the lexicon. Other
// implementations use that key to find the bid and its receipt.
func TestBidKey(t *testing.T) {
	if got := market.BidKey("at://did:web:alice.test/computer.socialweb.market.rfp/x-1"); got != "5df3d760f32d310f8c97b9357f94cd77" {
		t.Errorf("BidKey = %s, want the key that the lexicon defines", got)
	}
}

func TestEncodeDecode(t *testing.T) {
	ref := &market.Ref{Uri: "at://did:web:alice.test/computer.socialweb.market.rfp/x", Cid: "bafyreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy"}
	in := &socialweb.MarketBid{Rfp: ref, Price: &socialweb.MarketBid_Price{Amount: "1", Currency: "EUR", Per: "hour"}, CreatedAt: "2026-12-01T00:00:00Z"}
	value, cid, err := market.Encode(in)
	if err != nil {
		t.Fatal(err)
	}
	out, err := market.Decode[socialweb.MarketBid](lexicons.MarketBid, &atproto.Record{CID: cid, Value: value})
	if err != nil || out.Rfp == nil || !market.Same(out.Rfp, ref) || !reflect.DeepEqual(out.Price, in.Price) {
		t.Errorf("Decode = %+v, %v; want the encoded bid", out, err)
	}
	for name, change := range map[string]func(map[string]any){
		"of another type": func(v map[string]any) { v["$type"] = lexicons.MarketRFP },
		"without its rfp": func(v map[string]any) { delete(v, "rfp") },
		"with a number":   func(v map[string]any) { v["price"] = int64(5) },
	} {
		value, cid, _ := market.Encode(in)
		change(value)
		if out, err := market.Decode[socialweb.MarketBid](lexicons.MarketBid, &atproto.Record{CID: cid, Value: value}); err == nil {
			t.Errorf("a bid %s was decoded as %+v, want an error", name, out)
		}
	}
}

func TestSame(t *testing.T) {
	a := &market.Ref{Uri: "u", Cid: "c"}
	for _, c := range []struct {
		a, b *market.Ref
		want bool
	}{
		{a, &market.Ref{Uri: "u", Cid: "c"}, true},
		{a, &market.Ref{Uri: "u", Cid: "d"}, false},
		{a, &market.Ref{Uri: "v", Cid: "c"}, false},
		{a, nil, false},
		{nil, a, false},
		{nil, nil, false},
	} {
		if got := market.Same(c.a, c.b); got != c.want {
			t.Errorf("Same(%v, %v) = %t, want %t", c.a, c.b, got, c.want)
		}
	}
}

func TestTooLarge(t *testing.T) {
	size := func(cpu, memory, storage int64) *socialweb.MarketRfp_Size {
		s := &socialweb.MarketRfp_Size{}
		for to, n := range map[**int64]int64{&s.CpuMillis: cpu, &s.MemoryBytes: memory, &s.StorageBytes: storage} {
			if n > 0 {
				*to = &n
			}
		}
		return s
	}
	const gi = 1 << 30
	for _, c := range []struct {
		guest, most *socialweb.MarketRfp_Size
		want        string
	}{
		{nil, size(1, 1, 1), ""},
		{size(1, 1, 1), nil, ""},
		{size(2000, 0, 0), size(2000, gi, gi), ""},
		{size(2500, 0, 0), size(2000, 0, 0), "its largest guest has cpu 2, but 2500m was requested"},
		{size(1, 4*gi, 0), size(1, 2*gi, 0), "its largest guest has memory 2Gi, but 4Gi was requested"},
		{size(0, 0, 3*gi), size(0, gi, gi), "its largest guest has storage 1Gi, but 3Gi was requested"},
		{size(0, 0, 3*gi), size(5, gi, 0), ""},
	} {
		if got := market.TooLarge(c.guest, c.most); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
