package standalone

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"time"

	"k8s.io/klog/v2"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/gateway"
	"socialweb.computer/infra-apiserver/internal/installation"
	"socialweb.computer/infra-apiserver/internal/relay"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
	"socialweb.computer/infra-apiserver/internal/util/freespace"
)

// Gateway enables serving the routes of deployments.
type Gateway struct {
	Listen         string        `json:"listen,omitempty"`
	TrustedProxies []string      `json:"trustedProxies,omitempty"`
	CookieDomains  []string      `json:"cookieDomains,omitempty"`
	Relay          *GatewayRelay `json:"relay,omitempty"`
	HTTPS          *HTTPS        `json:"https,omitempty"`
	TCPAddress     string        `json:"tcpAddress,omitempty"`

	MaxRequests      *int   `json:"maxRequests,omitempty"`
	RouteConcurrency *int   `json:"routeConcurrency,omitempty"`
	BufferMiB        *int   `json:"bufferMiB,omitempty"`
	StallTimeout     string `json:"stallTimeout,omitempty"`
}

// GatewayRelay forwards a loopback port of an SSH server to the gateway.
type GatewayRelay struct {
	Server  string `json:"server,omitempty"`
	HostKey string `json:"hostKey,omitempty"`
	Port    int    `json:"port,omitempty"`
}

func (g *Gateway) options() gateway.Options {
	o := gateway.Options{Listen: cmp.Or(g.Listen, gateway.DefaultAddress), TrustedProxies: g.TrustedProxies, CookieDomains: g.CookieDomains}
	if o.TrustedProxies == nil {
		o.TrustedProxies = gateway.Loopback()
	}
	return o
}

// gatewayLimits returns the gateway's limits on this machine, or their errors.
func (c *Config) gatewayLimits() (gateway.Limits, error) {
	memory, _, err := machineSize("/")
	if err != nil || memory == 0 {
		return c.Gateway.limits(gateway.DefaultLimits())
	}
	return c.Gateway.limits(c.defaultGatewayLimits(memory))
}

// defaultGatewayLimits allows a third of the memory that the guests leave. Garbage doubles that, and the rest is for the system and the service.
func (c *Config) defaultGatewayLimits(memory int64) gateway.Limits {
	if c.Offer != nil {
		memory -= freespace.MemoryForGuests(memory)
	}
	return gateway.LimitsWithin(memory / 3)
}

// limits applies the configured limits to the defaults.
func (g *Gateway) limits(l gateway.Limits) (_ gateway.Limits, err error) {
	l.MaxRequests = ptr.Deref(g.MaxRequests, l.MaxRequests)
	l.RouteConcurrency = ptr.Deref(g.RouteConcurrency, l.RouteConcurrency)
	l.BufferMiB = ptr.Deref(g.BufferMiB, l.BufferMiB)
	if l.StallTimeout, err = time.ParseDuration(cmp.Or(g.StallTimeout, l.StallTimeout.String())); err != nil {
		return l, fmt.Errorf("gateway.stallTimeout %q: must be a duration, such as 5m", g.StallTimeout)
	}
	err = l.Validate("gateway.maxRequests", "gateway.routeConcurrency", "gateway.bufferMiB", "gateway.stallTimeout")
	return l, err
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
	if err := c.Gateway.options().Validate("gateway.listen", "gateway.trustedProxies", "gateway.cookieDomains"); err != nil {
		*p = append(*p, err)
	}
	if _, err := c.gatewayLimits(); err != nil {
		p.add("%v", err)
	}
	if address := c.Gateway.TCPAddress; address != "" && net.ParseIP(address) == nil {
		p.add("gateway.tcpAddress %q: must be an IP address of this machine, or 0.0.0.0 for all of them", address)
	}
	if https := c.Gateway.HTTPS; https != nil {
		https.validate(p, "gateway.https.directory", "gateway.https.email")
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
	g := &installation.Gateway{TrustedProxies: o.TrustedProxies, CookieDomains: o.CookieDomains, Ports: c.tcpPorts()}
	if g.Limits, err = c.gatewayLimits(); err != nil {
		return nil, err
	}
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
	if g.Listener, err = gateway.Listen(ctx, o.Listen, "gateway.listen"); err != nil {
		return nil, err
	}
	if c.Gateway.HTTPS != nil { // Without the service, hosts would end the guests, so a taken port only causes a problem.
		if g.HTTPS, g.HTTPSErr = c.Gateway.HTTPS.open(ctx, c.path(certificatesDir)); g.HTTPSErr != nil {
			klog.FromContext(ctx).Error(g.HTTPSErr, "The gateway does not serve HTTPS")
		}
	}
	g.RelayChanged = func() { c.saveGatewayState(ctx, g) }
	c.saveGatewayState(ctx, g)
	return g, nil
}

// gatewayState is the content of gatewayFile. The status command cannot test the tunnel itself, because
// the service holds the port on the relay.
type gatewayState struct {
	Address   string `json:"address"`
	Relay     string `json:"relay,omitempty"`
	RelayPort int    `json:"relayPort,omitempty"`
	// Problem explains why the tunnel is down, and includes the remedy.
	Problem string `json:"problem,omitempty"`
	// HTTPS is the address of the public listener, and HTTPSProblem explains why there is none.
	HTTPS        string `json:"https,omitempty"`
	HTTPSProblem string `json:"httpsProblem,omitempty"`
}

func (c *Config) saveGatewayState(ctx context.Context, g *installation.Gateway) {
	state := gatewayState{Address: g.Listener.Addr().String()}
	if g.HTTPS != nil {
		state.HTTPS = g.HTTPS.Secure.Addr().String()
	} else if g.HTTPSErr != nil {
		state.HTTPSProblem = g.HTTPSErr.Error()
	}
	if g.Relay != nil {
		r, port := c.gatewayRelay()
		state.Relay, state.RelayPort = r.Server, port
		if err := g.Relay.Err(); err != nil {
			state.Problem = err.Error()
		}
	}
	data, err := json.Marshal(state)
	if err == nil {
		err = atomicfile.WritePrivate(c.path(gatewayFile), data)
	}
	if err != nil {
		_ = os.Remove(c.path(gatewayFile)) // an outdated file could hide a failure
		klog.FromContext(ctx).Error(err, "Failed to save the gateway's state for the status command")
	}
}

// reportGateway prints the state that the running service has saved.
func (s *status) reportGateway(ctx context.Context, r *report) {
	if service := s.service(); service.err != nil {
		address := s.config.Gateway.options().Listen
		r.line("Gateway", "listens at %s while the service runs", address)
		if !service.stopped() {
			return
		}
		if conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", address); err == nil {
			_ = conn.Close() // it has no data
			r.problem("", "another program uses %s: stop that program, or change gateway.listen in %s", address, s.configPath())
		}
		return
	}
	var state gatewayState
	if data, err := os.ReadFile(s.config.path(gatewayFile)); err != nil || json.Unmarshal(data, &state) != nil {
		r.problem("Gateway", "the service has not reported a gateway. Restart it with: %s", s.serviceCommand("restart"))
		return
	}
	r.line("Gateway", "listens at %s", state.Address)
	if state.HTTPS != "" {
		r.line("", "It serves HTTPS at %s, with its own certificates", state.HTTPS)
	} else if state.HTTPSProblem != "" {
		r.problem("", "%s. Then run: %s", state.HTTPSProblem, s.serviceCommand("restart"))
	}
	if state.Problem != "" {
		r.problem("", "the tunnel from %s is down: %s", state.Relay, state.Problem)
	} else if state.Relay != "" {
		r.line("", "The tunnel is up: %s forwards its loopback port %d to the gateway", state.Relay, state.RelayPort)
	}
}
