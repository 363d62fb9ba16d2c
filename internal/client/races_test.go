package client

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/rest"
)

// vanishingServer returns a client whose server has the Infra "web", but answers each DELETE with
// NotFound. The client's rate limiter allows only the given number of requests.
func vanishingServer(t *testing.T, requests int) *Client {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if r.Method == http.MethodDelete {
			w.WriteHeader(http.StatusNotFound)
			_, _ = io.WriteString(w, `{"kind":"Status","apiVersion":"v1","status":"Failure","reason":"NotFound","code":404,`+
				`"message":"infras.socialweb.computer \"web\" not found","details":{"name":"web","group":"socialweb.computer","kind":"infras"}}`)
			return
		}
		_, _ = io.WriteString(w, `{"kind":"Infra","apiVersion":"socialweb.computer/v1alpha1","metadata":{"name":"web","uid":"1"}}`)
	}))
	t.Cleanup(server.Close)
	c, err := New(&rest.Config{Host: server.URL, QPS: 0.0001, Burst: requests})
	require.NoError(t, err)
	return c
}

// The rate limiter refuses every request of a poll. The poll must end with its timeout.
func TestThrottledPollTimesOut(t *testing.T) {
	t.Parallel()
	c := vanishingServer(t, 1)
	d, err := c.Deployment(t.Context(), Target{Kind: Infras, Name: "web"})
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	_, err = c.follow(ctx, DeclaredGuest{Deployment: d}, &DataOptions{Contracts: c}, nil)
	require.ErrorContains(t, err, "timed out")
}
