package standalone

import (
	"net"

	"socialweb.computer/infra-apiserver/internal/gateway/tcpports"
)

// tcpAddress returns where the ports of TCP routes open. By default, that is where visitors reach the gateway.
func (g *Gateway) tcpAddress() string {
	switch {
	case g.TCPAddress != "":
		return g.TCPAddress
	case g.HTTPS != nil:
		return ""
	}
	return g.options().Host()
}

// tcpPorts returns the ports that a valid configuration allows for TCP routes.
func (c *Config) tcpPorts() *tcpports.Ports {
	ports := &tcpports.Ports{Address: c.Gateway.tcpAddress(), Allowed: []tcpports.Range{tcpports.Unprivileged}, Reserved: c.ownPorts()}
	ports.LocalGuests = c.Offer != nil && c.Offer.properties().Processes
	switch {
	case c.Gateway.Relay != nil:
		ports.Caveat = "the port is only on the installation's machine, because the relay forwards only the names"
	case ports.Address == "localhost" || net.ParseIP(ports.Address).IsLoopback():
		ports.Caveat = "only the installation's machine can reach the port: to open it to everyone, set gateway.tcpAddress to 0.0.0.0, and restart the service"
	}
	return ports
}

// ownPorts returns the unprivileged ports that the service or its guests may open later. The other ones are open before the gateway starts.
func (c *Config) ownPorts() (own []tcpports.Range) {
	if https := c.Gateway.HTTPS; https != nil {
		secure, plain := https.ports()
		for _, port := range []int{secure, plain} {
			if port >= tcpports.Unprivileged.First {
				own = append(own, tcpports.Only(port))
			}
		}
	}
	if c.Offer == nil {
		return own
	}
	first, last, _ := parsePorts(c.Offer.Ports)
	own = append(own, tcpports.Range{First: first, Last: last})
	if c.Offer.SharedPorts != "" {
		first, last, _ = parsePorts(c.Offer.SharedPorts)
		own = append(own, tcpports.Range{First: first, Last: last})
	}
	return own
}
