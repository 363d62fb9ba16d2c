package dev

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// Two dev servers run at once. The second one must get another port, unless the user chose the port.
func TestGatewayPortConflict(t *testing.T) {
	o := NewOptions()
	first, err := o.listenForGateway(t.Context())
	require.NoError(t, err)
	defer first.Close() //nolint:errcheck // it only occupies the port
	second, err := o.listenForGateway(t.Context())
	require.NoError(t, err)
	require.NoError(t, second.Close())
	o.Gateway.Listen = first.Addr().String()
	_, err = o.listenForGateway(t.Context())
	require.ErrorContains(t, err, `--gateway-listen "127.0.0.1:`)
}
