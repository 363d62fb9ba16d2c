// Package testhttps runs a gateway that obtains its own certificates from Pebble.
package testhttps

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/util/cert"

	"socialweb.computer/infra-apiserver/internal/gateway"
	"socialweb.computer/infra-apiserver/internal/gateway/certificates"
	"socialweb.computer/infra-apiserver/internal/testutil/testpebble"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// Gateway is a running gateway on 127.0.0.1.
type Gateway struct {
	// Port serves HTTPS, and CAFile has the certificate that a client must trust.
	Port, CAFile string
	// Address serves a proxy in front of the gateway.
	Address string
}

// Start runs a gateway for an API server in the test's process, until the test ends.
func Start(t testing.TB, server *rest.Config) *Gateway {
	t.Helper()
	listen := func() (net.Listener, int) {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		return listener, listener.Addr().(*net.TCPAddr).Port
	}
	secure, securePort := listen()
	plain, plainPort := listen()
	internal, _ := listen()
	pebble := testpebble.New(t, testpebble.Options{Address: "127.0.0.1", HTTPPort: plainPort, HTTPSPort: securePort})
	authority := httptest.NewTLSServer(pebble.Handler)
	t.Cleanup(authority.Close)
	roots := x509.NewCertPool()
	roots.AddCert(authority.Certificate())
	manager := certificates.New(t.Context(), certificates.Config{
		Dir: t.TempDir(), Directory: authority.URL + testpebble.DirectoryPath, HTTPPort: plainPort, HTTPSPort: securePort,
		Roots: roots, Lookup: func(context.Context, string) ([]string, error) { return []string{"127.0.0.1"}, nil },
	})
	t.Cleanup(manager.Close)
	g, err := gateway.New(gateway.Config{
		Server: server, AllowPrivate: true, TrustedProxies: gateway.Loopback(), Public: &gateway.Public{Secure: secure, Plain: plain, Certificates: manager},
	})
	require.NoError(t, err)
	var running sync.WaitGroup
	running.Go(func() { assert.NoError(t, g.Run(t.Context(), internal)) })
	t.Cleanup(running.Wait)
	started := &Gateway{Port: strconv.Itoa(securePort), CAFile: filepath.Join(t.TempDir(), "root.pem"), Address: internal.Addr().String()}
	require.NoError(t, os.WriteFile(started.CAFile, pebble.Root, 0o600))
	return started
}

// Await waits until a name has its certificate.
func (g *Gateway) Await(t testing.TB, name string) {
	t.Helper()
	roots, err := cert.NewPool(g.CAFile)
	require.NoError(t, err)
	testwait.Until(t, "the certificate of "+name, func() error {
		conn, err := tls.Dial("tcp", "127.0.0.1:"+g.Port, &tls.Config{ServerName: name, RootCAs: roots})
		if err != nil {
			return err
		}
		return conn.Close()
	})
}
