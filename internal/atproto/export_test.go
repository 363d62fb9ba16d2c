package atproto_test

import (
	"fmt"
	"io"
	"net/http"
	"path"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
	"socialweb.computer/infra-apiserver/lexicons"
)

// countingTransport counts the bytes of response bodies.
type countingTransport struct{ bytes atomic.Int64 }

func (c *countingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := http.DefaultTransport.RoundTrip(r)
	if err == nil {
		resp.Body = struct {
			io.Reader
			io.Closer
		}{io.TeeReader(resp.Body, c), resp.Body}
	}
	return resp, err
}

func (c *countingTransport) Write(p []byte) (int, error) {
	c.bytes.Add(int64(len(p)))
	return len(p), nil
}

func TestExportAndIndexSkipPosts(t *testing.T) {
	for name, start := range map[string]func(testing.TB, testpds.Options) *testpds.Server{
		"embedded": testpds.StartDev, "reference": testpds.StartReference, "other": testpds.StartOther,
	} {
		t.Run(name, func(t *testing.T) {
			if name == "reference" {
				testpds.SkipIfEmbeddedOnly(t)
			}
			t.Cleanup(http.DefaultClient.CloseIdleConnections)
			pds, counter := start(t, testpds.Options{}), &countingTransport{}
			alice := pds.Clients()["alice"]
			client, err := atproto.NewClient(atproto.Config{PDS: pds.URL, PLCURL: pds.PLCURL, DID: alice.DID, HTTP: &http.Client{Transport: counter}})
			require.NoError(t, err)
			const ours = 150 // more than one request for blocks
			createRecords(t, alice, 0, ours)
			alice.Post(t, 600) // about 200 kB

			records, _, err := client.Export(t.Context(), []string{lexicons.Infra, lexicons.EphemeralInfra})
			require.NoError(t, err)
			require.Len(t, records, ours)
			require.Equal(t, "77", records[atproto.Key{Collection: lexicons.Infra, RKey: "r77"}].Decode().Value["description"])
			require.Less(t, counter.bytes.Load(), int64(60_000), "bytes of the export")

			index := client.NewIndex([]string{lexicons.Infra})
			changes, _, err := index.Update(t.Context())
			require.NoError(t, err)
			require.Len(t, changes, ours)
			alice.Delete(t, lexicons.Infra, "r77")
			changes, _, err = index.Update(t.Context())
			require.NoError(t, err)
			key := atproto.Key{Collection: lexicons.Infra, RKey: "r77"}
			require.Equal(t, []atproto.Change{{Key: key, Before: records[key].CID}}, changes)

			for _, rkey := range []string{"r1", "r2"} {
				alice.Delete(t, lexicons.Infra, rkey)
				counter.bytes.Store(0)
				records, _, err = client.Export(t.Context(), []string{lexicons.Infra, lexicons.EphemeralInfra})
				require.NoError(t, err)
				require.NotContains(t, records, atproto.Key{Collection: lexicons.Infra, RKey: rkey})
			}
			require.Len(t, records, ours-3)
			require.Less(t, counter.bytes.Load(), int64(15_000), "bytes of a repeated export")
		})
	}
}

func TestExportDownloadsTheRepositoryOnlyIfItIsMostlyOurs(t *testing.T) {
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	pds := testpds.StartDev(t, testpds.Options{})
	alice := pds.Clients()["alice"]
	const ours = 6000
	for first := 0; first < ours; first += 200 {
		createRecords(t, alice, first, 200)
	}
	downloads := func() int32 {
		var n atomic.Int32
		client, err := atproto.NewClient(atproto.Config{
			PDS: pds.URL, PLCURL: pds.PLCURL, DID: alice.DID, HTTP: http.DefaultClient,
			Observe: func(method string, _ int, _ time.Duration) {
				if method == "com.atproto.sync.getRepo" {
					n.Add(1)
				}
			},
		})
		require.NoError(t, err)
		records, _, err := client.Export(t.Context(), []string{lexicons.Infra})
		require.NoError(t, err)
		require.Len(t, records, ours)
		return n.Load()
	}
	require.EqualValues(t, 1, downloads(), "downloads without posts")
	alice.Post(t, 5*ours)
	require.Zero(t, downloads(), "downloads with posts")
}

// createRecords creates n Infra records in one commit. Each key is "r" followed by a number. The
// argument first is the lowest number.
func createRecords(t *testing.T, account *testpds.Client, first, n int) {
	t.Helper()
	var writes []any
	for i := first; i < first+n; i++ {
		writes = append(writes, map[string]any{
			"$type": "com.atproto.repo.applyWrites#create", "collection": lexicons.Infra, "rkey": fmt.Sprint("r", i),
			"value": map[string]any{"$type": lexicons.Infra, "description": fmt.Sprint(i)},
		})
	}
	require.NoError(t, account.Procedure(t.Context(), "com.atproto.repo.applyWrites", map[string]any{"repo": account.DID, "writes": writes}, nil))
}

// failingMethods is a transport that answers the given XRPC methods with 500.
type failingMethods map[string]bool

func (f failingMethods) RoundTrip(r *http.Request) (*http.Response, error) {
	if f[path.Base(r.URL.Path)] {
		return &http.Response{StatusCode: http.StatusInternalServerError, Body: http.NoBody, Request: r}, nil
	}
	return http.DefaultTransport.RoundTrip(r)
}

// cocoon answers the request for the proof of an absent record with 500.
func TestAPDSThatFailsToProveAbsence(t *testing.T) {
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	pds, failing := testpds.StartDev(t, testpds.Options{}), failingMethods{"com.atproto.sync.getRecord": true}
	alice := pds.Clients()["alice"]
	createRecords(t, alice, 0, 3)
	client, err := atproto.NewClient(atproto.Config{PDS: pds.URL, PLCURL: pds.PLCURL, DID: alice.DID, HTTP: &http.Client{Transport: failing}})
	require.NoError(t, err)

	records, head, err := client.Export(t.Context(), []string{lexicons.Infra})
	require.NoError(t, err)
	require.Len(t, records, 3)

	absent := atproto.Key{Collection: lexicons.Infra, RKey: "absent"}
	record, at, err := client.ProveRecord(t.Context(), absent)
	require.NoError(t, err)
	require.Nil(t, record)
	require.Equal(t, head.Rev, at.Rev)

	_, _, err = client.ProveRecord(t.Context(), atproto.Key{Collection: lexicons.Infra, RKey: "r0"})
	require.ErrorIs(t, err, atproto.ErrUnavailable, "an existing record still requires its proof")

	failing["com.atproto.sync.getBlocks"] = true
	_, _, err = client.Export(t.Context(), []string{lexicons.Infra})
	require.ErrorIs(t, err, atproto.ErrIncomplete, "the caller must list the records")

	failing["com.atproto.repo.getRecord"] = true
	_, _, err = client.ProveRecord(t.Context(), absent)
	require.ErrorIs(t, err, atproto.ErrUnavailable, "an outage is not an absence")
}
