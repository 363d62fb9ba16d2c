package dev_test

import (
	"errors"
	"io"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
)

// Clients that are generated from OpenAPI end these paths with a slash.
func TestDiscoveryAcceptsATrailingSlash(t *testing.T) {
	d := testdev.Start(t, testdev.Options{})
	client, err := rest.HTTPClientFor(d.Config)
	require.NoError(t, err)
	for _, path := range []string{"/api/", "/api/v1/", "/apis/", "/apis/socialweb.computer/", "/apis/socialweb.computer/v1alpha1/", "/version/"} {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, d.Server+path, http.NoBody)
		require.NoError(t, err)
		response, err := client.Do(request)
		require.NoError(t, err)
		body, err := io.ReadAll(response.Body)
		require.NoError(t, errors.Join(err, response.Body.Close()))
		require.Equal(t, http.StatusOK, response.StatusCode, path)
		require.NotContains(t, string(body), `"serverAddressByClientCIDRs": null`, "generated clients require this field")
	}
}
