package client

import (
	"context"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/client/remote"
)

// lostTunnel fails every request as a dropped SSH connection does.
type lostTunnel struct{}

func (lostTunnel) RoundTrip(*http.Request) (*http.Response, error) {
	return nil, &remote.Error{Step: remote.StepSSH}
}

func TestAWatchThatLosesItsTunnelAtTheStartEndsLikeAnyOther(t *testing.T) {
	c, err := New(&rest.Config{Host: remote.APIServer, Transport: lostTunnel{}})
	require.NoError(t, err)
	l := &GuestList{sources: []listSource{{client: c, kind: Infras}}}
	require.NoError(t, l.follow(t.Context(), nil))
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	require.NoError(t, l.follow(ended, nil))
}
