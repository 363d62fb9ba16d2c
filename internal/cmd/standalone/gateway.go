package standalone

import (
	"cmp"
	"context"
	"fmt"
	"os"

	"socialweb.computer/infra-apiserver/internal/gateway"
	"socialweb.computer/infra-apiserver/internal/installation"
	"socialweb.computer/infra-apiserver/internal/relay"
)

// Gateway enables serving the routes of deployments.
type Gateway struct {
	Listen         string        `json:"listen,omitempty"`
	TrustedProxies []string      `json:"trustedProxies,omitempty"`
	Relay          *GatewayRelay `json:"relay,omitempty"`
}

// GatewayRelay forwards a loopback port of an SSH server to the gateway.
type GatewayRelay struct {
	Server  string `json:"server,omitempty"`
	HostKey string `json:"hostKey,omitempty"`
	Port    int    `json:"port,omitempty"`
}

func (g *Gateway) options() gateway.Options {
	o := gateway.Options{Listen: cmp.Or(g.Listen, gateway.DefaultAddress), TrustedProxies: g.TrustedProxies}
	if o.TrustedProxies == nil {
		o.TrustedProxies = gateway.Loopback()
	}
	return o
}

// gatewayRelay returns the gateway's relay, which defaults to the offer's, and its port.
func (c *Config) gatewayRelay() (*Relay, int) {
	own := c.Gateway.Relay
	r := &Relay{Server: own.Server, HostKey: own.HostKey}
	if c.Offer != nil && c.Offer.Relay != nil && (r.Server == "" || r.Server == c.Offer.Relay.Server) {
		r.Server, r.HostKey = c.Offer.Relay.Server, cmp.Or(r.HostKey, c.Offer.Relay.HostKey)
	}
	return r, cmp.Or(own.Port, gateway.DefaultPort)
}

func (c *Config) validateGateway(p *problems) {
	if c.Request == nil {
		p.add("gateway: serves only the guests that you request: add request: {bidders: []}, or remove gateway")
	}
	if err := c.Gateway.options().Validate("gateway.listen", "gateway.trustedProxies"); err != nil {
		*p = append(*p, err)
	}
	if c.Gateway.Relay == nil {
		return
	}
	r, port := c.gatewayRelay()
	r.validate(p, "gateway.relay")
	if port < 1024 || port > 65535 {
		p.add("gateway.relay.port %d: must be from 1024 to 65535", port)
	}
	if o := c.Offer; o != nil && o.Relay != nil && o.Relay.Server == r.Server {
		if first, last, _ := parsePorts(o.Ports); first <= port && port <= last {
			p.add("gateway.relay.port %d: guests use this port on the relay: choose a port outside offer.ports", port)
		}
	}
}

// openGateway opens the gateway's port, and prepares its tunnel.
func (c *Config) openGateway(ctx context.Context) (_ *installation.Gateway, err error) {
	o := c.Gateway.options()
	g := &installation.Gateway{TrustedProxies: o.TrustedProxies}
	if c.Gateway.Relay != nil {
		key, err := os.ReadFile(c.path(relayKeyFile))
		if err != nil {
			return nil, fmt.Errorf("gateway.relay: %w: copy the private key for the relay to that file", err)
		}
		r, port := c.gatewayRelay()
		tunnel, err := (&Offer{Relay: r}).relayConfig(key)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", c.path(relayKeyFile), err)
		}
		tunnel.Gateway, tunnel.Target = true, func(int) string { return g.Listener.Addr().String() }
		g.Relay = relay.New(tunnel, func() ([]int, error) { return []int{port}, nil })
	}
	g.Listener, err = gateway.Listen(ctx, o.Listen, "gateway.listen")
	return g, err
}
