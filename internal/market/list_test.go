package market_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/atproto/recordcid"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/lexicons"
)

func TestEndlessListingEnds(t *testing.T) {
	const did = "did:web:endless.test"
	for size, want := range map[int]int{1: 500, 512 << 10: 127} {
		value := map[string]any{"text": strings.Repeat("x", size)}
		cid, err := recordcid.Of(value)
		if err != nil {
			t.Fatal(err)
		}
		pds := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			page, _ := strconv.Atoi(r.URL.Query().Get("cursor"))
			key := atproto.Key{Collection: lexicons.MarketRFP, RKey: strconv.Itoa(page + 1)}
			w.Header().Set("Content-Type", "application/json")
			_ = json.NewEncoder(w).Encode(map[string]any{"cursor": key.RKey, "records": []any{map[string]any{"uri": market.URI(did, key), "cid": cid, "value": value}}})
		}))
		t.Cleanup(pds.Close)
		c, err := atproto.NewClient(atproto.Config{PDS: pds.URL, DID: did, HTTP: pds.Client(), Keys: atproto.NewKeys(&home{}, nil)})
		if err != nil {
			t.Fatal(err)
		}
		if records, complete, err := market.ListLimited(t.Context(), c, lexicons.MarketRFP); err != nil || complete || len(records) != want {
			t.Errorf("records of %d bytes: got %d, complete=%t, %v; want %d", size, len(records), complete, err, want)
		}
	}
}

func TestAddressRefused(t *testing.T) {
	for _, allow := range []bool{false, true} {
		n, alice, _, _ := onePDS(t)
		n.HTTP = pdsnet.NewHTTPClient(allow)
		t.Cleanup(n.HTTP.CloseIdleConnections)
		n.ReadEach(t.Context(), []string{alice.DID}, atproto.Key{Collection: lexicons.MarketOffering, RKey: "self"})
		if n.AddressRefused(alice.DID) == allow {
			t.Errorf("private addresses allowed: %t, but refused: %[1]t", allow)
		}
	}
}
