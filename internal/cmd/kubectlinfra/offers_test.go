package kubectlinfra

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testdns"
	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
	"socialweb.computer/infra-apiserver/lexicons"
)

// serveDirectory starts a fake service that lists the accounts of bidders, one account per page.
// Every page includes a cursor to a next page, so the list never ends.
func serveDirectory(t *testing.T, dids ...string) string {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/xrpc/com.atproto.sync.listReposByCollection" || r.FormValue("collection") != lexicons.MarketOffering {
			http.NotFound(w, r)
			return
		}
		page, _ := strconv.Atoi(r.FormValue("cursor"))
		_ = json.NewEncoder(w).Encode(map[string]any{"cursor": strconv.Itoa(page + 1), "repos": []any{map[string]string{"did": dids[page%len(dids)]}}})
	}))
	t.Cleanup(server.Close)
	return server.URL
}

func TestOffersFindsBiddersWithoutACluster(t *testing.T) {
	t.Parallel()
	pds := testpds.StartDev(t, testpds.Options{Accounts: []string{"bob", "carol", "idle"}})
	bob, carol, idle := pds.Accounts[0].DID, pds.Accounts[1].DID, pds.Accounts[2].DID
	for _, name := range []string{"bob", "carol"} {
		pds.Clients()[name].Put(t, lexicons.MarketOffering, "self", map[string]any{
			"$type": lexicons.MarketOffering, "images": []any{map[string]any{"name": name + "-linux"}},
			"keepUnreachableSeconds": 604800, "refreshedAt": "2026-01-01T00:00:00Z",
		})
	}
	// The DNS record for carol's handle points to another account.
	dns := testdns.Start(t, "127.0.0.1:0", testdns.Zone{Handles: map[string]string{"bob.test": bob, "carol.test": bob}})
	kubeconfig := filepath.Join(t.TempDir(), "kubeconfig")
	require.NoError(t, os.WriteFile(kubeconfig, nil, 0o600))
	offers := func(args ...string) (rows []string, stderr string, code int) {
		var out, errOut bytes.Buffer
		code = Run(t.Context(), append([]string{"offers", "--kubeconfig", kubeconfig, "--plc-url", pds.PLCURL}, args...), Streams{Out: &out, Err: &errOut, dialDNS: dns.Dial})
		for line := range strings.Lines(out.String()) {
			cells := strings.Fields(line)
			rows = append(rows, cells[0]+" "+cells[1]+" "+cells[len(cells)-1])
		}
		return rows, errOut.String(), code
	}
	const header = "BIDDER IMAGES DID"
	directory := "--directory=" + serveDirectory(t, bob, "not a DID\x1b[2J", idle, carol)

	rows, stderr, code := offers(directory)
	require.Equal(t, []string{header, "bob.test bob-linux " + bob, carol + " carol-linux " + carol}, rows, stderr)
	require.Contains(t, stderr, "skipped 1 accounts")
	require.Zero(t, code)

	rows, stderr, _ = offers(directory, "--limit=1")
	require.Len(t, rows, 2)
	require.Contains(t, stderr, "raise --limit")

	rows, _, _ = offers("@Bob.test")
	require.Equal(t, []string{header, "bob.test bob-linux " + bob}, rows)

	rows, stderr, code = offers("carol.test")
	require.Contains(t, stderr, `"carol.test": the account does not confirm this handle`)
	require.Equal(t, 1, code)
	require.Empty(t, rows)

	rows, stderr, code = offers("--directory=" + pds.URL) // a PDS does not implement the method
	require.Contains(t, stderr, "failed to search for other bidders")
	require.Equal(t, 1, code)
	require.Empty(t, rows)
}

func TestOffersOnTheEmbeddedPDSNeedsNoPublicService(t *testing.T) {
	t.Parallel()
	pds := testpds.StartDev(t, testpds.Options{Accounts: []string{"alice", "bob"}})
	alice, bob := pds.Accounts[0].DID, pds.Accounts[1].DID
	pds.Clients()["bob"].Put(t, lexicons.MarketOffering, "self", map[string]any{
		"images": []any{map[string]any{"name": "bob-linux"}}, "keepUnreachableSeconds": 604800, "refreshedAt": "2026-01-01T00:00:00Z",
	})
	cluster := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		items := map[string][]any{
			"atprotorepos":  {map[string]any{"status": map[string]string{"did": alice, "pds": pds.URL}}},
			"computeoffers": {map[string]any{"status": map[string]string{"did": bob}}},
		}
		_ = json.NewEncoder(w).Encode(map[string]any{"items": items[filepath.Base(r.URL.Path)]})
	}))
	t.Cleanup(cluster.Close)
	kubeconfig := filepath.Join(t.TempDir(), "kubeconfig")
	require.NoError(t, os.WriteFile(kubeconfig, nil, 0o600))
	dns := testdns.Start(t, "127.0.0.1:0", testdns.Zone{})
	for _, args := range [][]string{nil, {"bob.test"}, {bob}} {
		var out, errOut bytes.Buffer
		args = append([]string{"offers", "--kubeconfig", kubeconfig, "--server", cluster.URL}, args...)
		require.Zero(t, Run(t.Context(), args, Streams{Out: &out, Err: &errOut, dialDNS: dns.Dial}), errOut.String())
		require.Empty(t, errOut.String())
		require.Regexp(t, `\nbob\.test +bob-linux `, out.String())
	}
}
