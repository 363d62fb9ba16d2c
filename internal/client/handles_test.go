package client

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/atproto"
)

// The directory fails every lookup. A second call must ask again for the unknown account, and must
// reuse the handle that is already verified.
func TestAFailedHandleLookupIsRepeated(t *testing.T) {
	const known, unknown = "did:plc:aaaaaaaaaaaaaaaaaaaaaaaa", "did:plc:bbbbbbbbbbbbbbbbbbbbbbbb"
	var requests atomic.Int32
	directory := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprintln(w, "unavailable")
	}))
	t.Cleanup(directory.Close)
	ids := NewIdentities(&atproto.DIDResolver{PLCURL: directory.URL, HTTP: directory.Client()}, nil)
	ids.verified[known] = "alice.test"
	for range 2 {
		guests := []*GuestSummary{{Host: known}, {Host: unknown}, {}}
		AddHandles(t.Context(), ids, guests)
		require.Equal(t, []string{"alice.test", "", ""}, []string{guests[0].HostHandle, guests[1].HostHandle, guests[2].HostHandle})
		require.EqualValues(t, 1, requests.Swap(0))
	}
}
