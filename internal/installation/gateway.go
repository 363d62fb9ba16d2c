package installation

import (
	"context"
	"net"

	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/gateway"
	"socialweb.computer/infra-apiserver/internal/gateway/certificates"
	"socialweb.computer/infra-apiserver/internal/gateway/tcpports"
	"socialweb.computer/infra-apiserver/internal/relay"
)

// Gateway configures the gateway. The caller also sets Controllers.GatewayURL.
type Gateway struct {
	// Listener accepts the visitors' connections. The caller must close it.
	Listener net.Listener
	// TrustedProxies lists the IP addresses and CIDR ranges whose X-Forwarded-* headers are accepted.
	TrustedProxies []string
	// CookieDomains lists the domains for which services may set cookies.
	CookieDomains []string
	// Limits defaults to gateway.DefaultLimits.
	Limits gateway.Limits
	// Ports opens the ports of TCP routes. It is required.
	Ports *tcpports.Ports
	// Relay, if set, forwards a relay's loopback port to Listener.
	Relay *relay.Tunnel
	// RelayChanged is called after the result of Relay.Err changes. It is required with Relay.
	RelayChanged func()
	// HTTPS, if set, makes the gateway face the internet.
	HTTPS *HTTPS
	// HTTPSErr explains why HTTPS is nil although it is configured.
	HTTPSErr error
}

// HTTPS configures the gateway's own certificates. The caller must close the listeners.
type HTTPS struct {
	Secure, Plain net.Listener
	Certificates  certificates.Config
}

// startGateway starts the gateway, waits until it is ready, and returns its description. The gateway
// accepts the same guest addresses as the requester.
func startGateway(ctx context.Context, running *runGroup, server *rest.Config, c *Components) (string, error) {
	rules := c.Controllers.Requester
	var public *gateway.Public
	if https := c.Gateway.HTTPS; https != nil {
		manager := certificates.New(ctx, https.Certificates)
		public = &gateway.Public{Secure: https.Secure, Plain: https.Plain, Certificates: manager}
		running.start(ctx, "gateway's certificates", func(ctx context.Context) error {
			defer manager.Close()
			reportCertificates(ctx, server, manager)
			return nil
		})
	}
	g, err := gateway.New(gateway.Config{
		Public: public, Server: server, TrustedProxies: c.Gateway.TrustedProxies, CookieDomains: c.Gateway.CookieDomains,
		Limits: c.Gateway.Limits, Ports: c.Gateway.Ports,
		AllowPrivate: c.Controllers.Network.AllowPrivate || rules != nil && rules.AllowPrivate,
	})
	if err != nil {
		return "", err
	}
	if c.Gateway.Relay != nil { // The relay stops after the gateway, so that open requests can finish.
		running.start(ctx, "gateway's relay", func(ctx context.Context) error {
			c.Gateway.Relay.Run(ctx, c.Gateway.RelayChanged)
			return nil
		})
	}
	running.start(ctx, "gateway", func(ctx context.Context) error { return g.Run(ctx, c.Gateway.Listener) })
	select {
	case <-g.Ready():
		return c.Gateway.Listener.Addr().String() + ", for " + c.Controllers.GatewayURL, nil
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

// Close closes the listeners that the gateway has not closed.
func (g *Gateway) Close() {
	_ = g.Listener.Close()
	if g.HTTPS != nil {
		g.HTTPS.Close()
	}
}

// Close closes the listeners, unless they are closed.
func (h *HTTPS) Close() { _, _ = h.Secure.Close(), h.Plain.Close() }
