package client

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/rest"
)

// No status lists a backup. The error must distinguish an absent Infra from an Infra without backups.
func TestUnknownLatest(t *testing.T) {
	r := &BackupRef{}
	require.ErrorContains(t, r.unknownLatest("latest"), "names no guest")
	r.Repository = "shop/db"
	require.ErrorContains(t, r.unknownLatest("shop@latest"), "infra shop does not exist")
	r.Source = movingPair().DeclaredGuest
	require.ErrorContains(t, r.unknownLatest("shop@latest"), "take one with kubectl infra backup shop db")
}

func TestAnOutageDoesNotHideAnUnsavedRecoveryKey(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	defer server.Close()
	c, err := New(&rest.Config{Host: server.URL})
	require.NoError(t, err)
	warnings := c.RecoveryWarnings(t.Context(), movingPair().DeclaredGuest, c)
	require.Len(t, warnings, 1)
	require.Contains(t, warnings[0], "cannot tell whether you have saved the recovery key")
}
