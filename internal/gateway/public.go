package gateway

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/url"

	"socialweb.computer/infra-apiserver/internal/gateway/proxy"
)

// Public contains the listeners that face the internet. They trust no forwarding headers.
type Public struct {
	// Secure serves the routes over HTTPS. Plain only answers the certificate authority, and redirects to HTTPS.
	Secure, Plain net.Listener
	Certificates  Certificates
}

// Certificates provides a certificate for the host of each route.
type Certificates interface {
	// SetHosts replaces the hosts. When it returns, their stored certificates are in use.
	SetHosts(hosts []string)
	// TLSConfig returns the configuration of the HTTPS listener.
	TLSConfig() *tls.Config
	// ServeChallenge answers a request of the certificate authority. For any other request, it returns false.
	ServeChallenge(http.ResponseWriter, *http.Request) bool
}

// publicServers returns a function that serves each public listener until the server stops.
func (g *Gateway) publicServers(ctx context.Context, server *proxy.Server) []func() error {
	if g.public == nil {
		return nil
	}
	// A visitor waits in the listener's backlog until the routes and their certificates are known.
	awaitHosts := func() {
		select {
		case <-g.Ready():
			g.public.Certificates.SetHosts(g.routes.hosts())
		case <-ctx.Done():
		}
	}
	plain := proxy.NewServer(ctx, http.HandlerFunc(g.servePlain))
	server.RegisterOnShutdown(func() { _ = plain.Close() }) // its requests are short
	return []func() error{
		func() error {
			awaitHosts()
			return server.ServeSecure(g.public.Secure, g.public.Certificates.TLSConfig())
		},
		func() error {
			awaitHosts()
			return plain.Serve(g.public.Plain)
		},
	}
}

func (g *Gateway) servePlain(w http.ResponseWriter, r *http.Request) {
	host := hostname(r.Host)
	if _, _, refusal := g.routes.find(host); refusal == errNotFound {
		refusal.ServeHTTP(w, r)
	} else if !g.public.Certificates.ServeChallenge(w, r) {
		target := url.URL{Scheme: "https", Host: host, Path: r.URL.Path, RawPath: r.URL.RawPath, RawQuery: r.URL.RawQuery}
		http.Redirect(w, r, target.String(), http.StatusPermanentRedirect)
	}
}
