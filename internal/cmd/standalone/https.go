package standalone

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/mail"
	"net/url"
	"strconv"
	"syscall"

	"socialweb.computer/infra-apiserver/internal/gateway/certificates"
	"socialweb.computer/infra-apiserver/internal/installation"
)

// HTTPS makes the gateway face the internet, with its own certificates.
type HTTPS struct {
	Directory string `json:"directory,omitempty"`
	Email     string `json:"email,omitempty"`
	// Port and HTTPPort are for a router that forwards the ports 443 and 80 to others.
	Port     int `json:"port,omitempty"`
	HTTPPort int `json:"httpPort,omitempty"`
}

func (h *HTTPS) directory() string { return cmp.Or(h.Directory, certificates.DefaultDirectory) }

func (h *HTTPS) ports() (secure, plain int) { return cmp.Or(h.Port, 443), cmp.Or(h.HTTPPort, 80) }

// validate adds the errors of the settings. The arguments name two of them.
func (h *HTTPS) validate(p *problems, directory, email string) {
	if u, err := url.Parse(h.directory()); err != nil || u.Scheme != "https" || u.Host == "" {
		p.add("%s %q: must be the URL of an ACME directory, such as %s", directory, h.Directory, certificates.DefaultDirectory)
	}
	if err := checkEmail(email, h.Email); err != nil {
		p.add("%v", err)
	}
	if secure, plain := h.ports(); secure == plain || min(secure, plain) < 1 || max(secure, plain) > 65535 {
		p.add("gateway.https.port %d and gateway.https.httpPort %d: must differ, and be from 1 to 65535", secure, plain)
	}
}

func checkEmail(setting, value string) error {
	if address, err := mail.ParseAddress(value); value != "" && (err != nil || address.Address != value) {
		return fmt.Errorf("%s %q: must be an address such as alice@example.com, or empty", setting, value)
	}
	return nil
}

// open listens at both ports of all IPv4 and IPv6 addresses.
func (h *HTTPS) open(ctx context.Context, dir string) (_ *installation.HTTPS, err error) {
	secure, plain := h.ports()
	opened := &installation.HTTPS{Certificates: certificates.Config{Dir: dir, Directory: h.directory(), Email: h.Email, HTTPSPort: secure, HTTPPort: plain}}
	if opened.Secure, err = listenPublicly(ctx, secure); err != nil {
		return nil, err
	}
	if opened.Plain, err = listenPublicly(ctx, plain); err != nil {
		return nil, errors.Join(err, opened.Secure.Close())
	}
	return opened, nil
}

func listenPublicly(ctx context.Context, port int) (net.Listener, error) {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", ":"+strconv.Itoa(port))
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return nil, fmt.Errorf("another program uses port %d, which HTTPS requires: stop the program that `sudo ss -ltnp sport = %[1]d` shows, "+
			"or keep it, and put Caddy in front of the gateway as the manual's page on HTTPS names describes", port)
	case errors.Is(err, fs.ErrPermission):
		return nil, fmt.Errorf("this user may not listen at port %d, which HTTPS requires: set up the system's service with sudo, "+
			"or set net.ipv4.ip_unprivileged_port_start=80 in /etc/sysctl.d", port)
	}
	return listener, err
}

// publicPorts returns the ports at which a gateway, which can be nil, faces the internet.
func publicPorts(g *installation.Gateway) []uint16 {
	if g == nil || g.HTTPS == nil {
		return nil
	}
	port := func(l net.Listener) uint16 { return l.Addr().(*net.TCPAddr).AddrPort().Port() }
	return []uint16{port(g.HTTPS.Secure), port(g.HTTPS.Plain)}
}

// chooseHTTPS asks whether to serve HTTPS unless a flag decides it, and tests the ports and the authority.
func (s *setup) chooseHTTPS(ctx context.Context, ask bool) (err error) {
	if ask {
		s.https, err = s.confirm(ctx, "\nThis machine can give your services HTTPS names at its ports 80 and 443. If you agree, you accept the terms of the\n"+
			"certificate authority, which by default is Let's Encrypt: https://letsencrypt.org/repository/\nServe HTTPS?")
		if s.https && s.acme.Email == "" {
			err = s.insist(ctx, true, func() (err error) {
				s.acme.Email, err = s.ask(ctx, "Email address for the certificate authority (empty for none): ")
				return cmp.Or(err, checkEmail("email address", s.acme.Email))
			})
		}
	}
	if !s.https || err != nil {
		return err
	}
	front := *cmp.Or(s.config.Gateway, &Gateway{})
	current := *cmp.Or(front.HTTPS, &s.httpsDefaults)
	current.Directory, current.Email = cmp.Or(s.acme.Directory, current.Directory), cmp.Or(s.acme.Email, current.Email)
	var invalid problems
	if current.validate(&invalid, "--acme-directory", "--acme-email"); len(invalid) > 0 {
		return errors.Join(invalid...)
	}
	if front.HTTPS == nil { // Otherwise the service may hold the ports.
		opened, err := current.open(ctx, "")
		if err != nil {
			return fmt.Errorf("--https: %w", err)
		}
		opened.Close()
	}
	if err := certificates.CheckDirectory(ctx, current.directory()); err != nil {
		return fmt.Errorf("--acme-directory %q: check the URL and the network (%w)", current.directory(), err)
	}
	front.HTTPS, s.config.Gateway = &current, &front
	secure, plain := current.ports()
	s.line("HTTPS", "open TCP ports %d and %d in any firewall, and point each name's DNS record to this machine", plain, secure)
	return nil
}
