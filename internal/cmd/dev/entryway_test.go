package dev

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
)

// An entryway, such as bsky.social, accepts logins but serves no repository.
func TestEntrywayLeadsToThePDS(t *testing.T) {
	t.Parallel()
	for name, status := range map[string]int{"AuthMissing": http.StatusUnauthorized, "RepoNotFound": http.StatusBadRequest} {
		t.Run(name, func(t *testing.T) { checkEntryway(t, status, name) })
	}
}

// checkEntryway starts twice at an entryway that refuses to serve repositories with the given error.
func checkEntryway(t *testing.T, status int, name string) {
	t.Helper()
	server := testpds.StartDev(t, testpds.Options{Accounts: []string{"alice"}})
	target, err := url.Parse(server.URL)
	require.NoError(t, err)
	var logins atomic.Int32
	entryway := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.URL.Path, ".sync.") {
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(status)
			_, _ = io.WriteString(w, `{"error": "`+name+`"}`)
			return
		}
		logins.Add(1)
		httputil.NewSingleHostReverseProxy(target).ServeHTTP(w, r)
	}))
	defer entryway.Close()
	o := &Options{DataDir: t.TempDir(), PDS: entryway.URL, PLC: server.URL, Identifier: server.Accounts[0].DID, PasswordFile: filepath.Join(t.TempDir(), "password")}
	require.NoError(t, os.WriteFile(o.PasswordFile, []byte(server.Accounts[0].Password), 0o600))
	for range 2 {
		p, err := openPDS(t.Context(), o)
		require.NoError(t, err)
		require.Equal(t, server.URL, p.URL)
		p.URL = "http://localhost:1" // The next start finds that the account has moved from there.
		require.NoError(t, p.write(o.DataDir))
	}
	require.Equal(t, int32(1), logins.Load())
}

func TestPDSThatIgnoresSwapsIsRefused(t *testing.T) {
	t.Parallel()
	server := testpds.StartWithoutSwap(t, testpds.Options{})
	o := &Options{DataDir: t.TempDir(), PDS: server.URL, Identifier: server.Accounts[0].DID, PasswordFile: filepath.Join(t.TempDir(), "password")}
	require.NoError(t, os.WriteFile(o.PasswordFile, []byte(server.Accounts[0].Password), 0o600))
	_, err := openPDS(t.Context(), o)
	require.ErrorContains(t, err, "ignores swapRecord")
}
