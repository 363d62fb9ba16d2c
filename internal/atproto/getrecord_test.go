package atproto

import (
	"net/http"
	"net/http/httptest"
	"path"
	"testing"

	"github.com/stretchr/testify/require"
)

// In this test, the PDS answers every request for a record's Merkle proof with RecordNotFound.
// GetRecord must return an error instead of retrying forever.
func TestGetRecordWithoutAProofTerminates(t *testing.T) {
	for name, c := range map[string]struct {
		status int
		record any
		want   error
	}{
		"record not located": {http.StatusBadRequest, xrpcError("InvalidRequest", "Could not locate record"), ErrRecordNotFound},
		"wrong CID":          {http.StatusOK, map[string]any{"cid": someCID, "value": testValue("other")}, ErrBadData},
	} {
		t.Run(name, func(t *testing.T) {
			requests := 0
			transport := roundTrip(func(r *http.Request) (*http.Response, error) {
				requests++
				require.Less(t, requests, 10, "GetRecord keeps sending requests")
				w := httptest.NewRecorder()
				switch path.Base(r.URL.Path) {
				case "com.atproto.repo.getRecord":
					reply(w, c.status, c.record)
				case "com.atproto.sync.getRecord":
					reply(w, http.StatusBadRequest, xrpcError("RecordNotFound", ""))
				default:
					reply(w, http.StatusOK, map[string]any{"cid": someCID, "rev": "3kabcdefghi22"})
				}
				return w.Result(), nil
			})
			client, err := NewClient(Config{PDS: "https://pds.example", DID: testDID, HTTP: &http.Client{Transport: transport}, Keys: noKeys{}})
			require.NoError(t, err)
			_, err = client.GetRecord(t.Context(), testKey)
			require.ErrorIs(t, err, c.want)
		})
	}
}

// A PDS passes repo.getRecord for an inactive account to its AppView, which does not know our records.
func TestAbsenceRequiresAnActiveRepository(t *testing.T) {
	f := newFakePDS(t)
	f.respond("com.atproto.repo.getRecord", http.StatusBadRequest, xrpcError("RecordNotFound", "Could not locate record"))
	f.respond("com.atproto.sync.getRecord", http.StatusBadRequest, xrpcError("RepoDeactivated", ""))
	c := f.client(t, nil)
	_, err := c.GetRecord(t.Context(), testKey)
	require.ErrorIs(t, err, ErrRepoInactive)
	_, err = c.GetRecord(MayBeAbsent(t.Context()), testKey)
	require.ErrorIs(t, err, ErrRepoInactive)
	require.Equal(t, 1, f.count("com.atproto.repo.getRecord"), "MayBeAbsent must save a request")
}
