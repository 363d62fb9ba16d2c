package gateway

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"

	"socialweb.computer/infra-apiserver/internal/gateway/proxy"
)

const (
	// DefaultPort is the default port of the gateway in dev and standalone, and on a relay.
	DefaultPort = 7480
	// DefaultAddress is DefaultPort on the loopback interface.
	DefaultAddress = "127.0.0.1:7480"
	// PublicURL is the value of status.gatewayURL if a proxy serves the routes over HTTPS.
	PublicURL = "https://*"
)

// Loopback returns the default list of trusted proxies.
func Loopback() []string { return []string{"127.0.0.0/8", "::1/128"} }

// Options contains the settings that all commands share.
type Options struct {
	// Listen is the address of the HTTP server.
	Listen string
	// TrustedProxies lists IP addresses and CIDR ranges.
	TrustedProxies []string
	// CookieDomains lists the domains for which services may set cookies.
	CookieDomains []string
	// Limits has its own flags and validation.
	Limits Limits
}

// Validate returns all errors in the options. The arguments name the three settings.
func (o Options) Validate(listen, trusted, cookieDomains string) error {
	var errs []error
	_, port, _ := net.SplitHostPort(o.Listen) // the port is empty after an error
	if _, err := strconv.ParseUint(port, 10, 16); err != nil && o.Listen != "" {
		errs = append(errs, fmt.Errorf("%s %q: must be an address with a port, such as %s", listen, o.Listen, DefaultAddress))
	}
	if _, err := proxy.ParseTrusted(o.TrustedProxies); err != nil {
		errs = append(errs, fmt.Errorf("%s %w", trusted, err))
	}
	if _, err := proxy.ParseCookieDomains(o.CookieDomains); err != nil {
		errs = append(errs, fmt.Errorf("%s %w", cookieDomains, err))
	}
	return errors.Join(errs...)
}

// CookieDomainsHelp describes the flag --gateway-cookie-domains.
const CookieDomainsHelp = "Domains, such as apps.example.net, for which services may set cookies, as a single sign-on requires. " +
	"Every guest with a name below such a domain, and its host, can read and forge those logins. By default, a cookie applies only to its route's name."

// Listen opens the gateway's port. An error names the given setting.
func Listen(ctx context.Context, address, setting string) (net.Listener, error) {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("%s %q: %w: choose a free port at an address of this machine", setting, address, err)
	}
	return listener, nil
}

// Host returns the part of Listen before its port. It is empty for all addresses.
func (o Options) Host() string {
	host, _, _ := net.SplitHostPort(o.Listen) // Validate reports the error.
	return host
}
