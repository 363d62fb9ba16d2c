package standalone

import (
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/gateway"
	"socialweb.computer/infra-apiserver/internal/gateway/tcpports"
)

func TestTCPPortsOpenWhereVisitorsReachTheGateway(t *testing.T) {
	for name, c := range map[string]struct {
		gateway         Gateway
		address, caveat string
	}{
		"own HTTPS":       {Gateway{HTTPS: &HTTPS{}}, "", "^$"},
		"behind Caddy":    {Gateway{}, "127.0.0.1", "set gateway.tcpAddress"},
		"with tcpAddress": {Gateway{TCPAddress: "0.0.0.0"}, "0.0.0.0", "^$"},
		"behind a relay":  {Gateway{Relay: &GatewayRelay{}}, "127.0.0.1", "only on the installation's machine"},
	} {
		ports := (&Config{Gateway: &c.gateway}).tcpPorts()
		require.Equal(t, c.address, ports.Address, name)
		require.Regexp(t, c.caveat, ports.Caveat, name)
	}
}

func TestTCPPortsExcludeThoseOfTheServiceAndItsGuests(t *testing.T) {
	c := &Config{Gateway: &Gateway{HTTPS: &HTTPS{Port: 8443}}, Offer: &Offer{SharedPorts: "40000-40100"}}
	require.Equal(t, []tcpports.Range{tcpports.Only(8443), {First: 20000, Last: 29999}, {First: 40000, Last: 40100}}, c.tcpPorts().Reserved)
}

func TestDefaultGatewayLimitsFitTheMemoryThatGuestsLeave(t *testing.T) {
	hosting := &Config{Offer: &Offer{}}
	small := hosting.defaultGatewayLimits(2 << 30)
	require.Equal(t, []int{160, 491}, []int{small.BufferMiB, small.MaxRequests})
	require.NoError(t, small.ValidateFlags())
	require.Equal(t, gateway.DefaultLimits(), (&Config{}).defaultGatewayLimits(4<<30))
}
