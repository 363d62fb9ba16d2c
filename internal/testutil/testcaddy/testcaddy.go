// Package testcaddy runs Caddy as an HTTPS proxy for the names below example.net.
package testcaddy

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/util/cert"

	"socialweb.computer/infra-apiserver/internal/testutil/testport"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

const caddyfile = `{
	admin off
	auto_https off
	servers {
		protocols h1 h2
	}
}
https://*.example.net:%s {
	bind 127.0.0.1
	tls cert.pem key.pem
	reverse_proxy %s
}
`

// Caddy is a running proxy.
type Caddy struct {
	// Port is its port on 127.0.0.1, and CAFile is the path of the certificates that a client must trust.
	Port, CAFile string
}

// Start runs Caddy in front of an address until the test ends.
func Start(t testing.TB, upstream string) *Caddy {
	t.Helper()
	address, err := testport.Free()
	require.NoError(t, err)
	_, port, err := net.SplitHostPort(address)
	require.NoError(t, err)
	chain, key, err := cert.GenerateSelfSignedCertKey("*.example.net", nil, nil)
	require.NoError(t, err)
	dir := t.TempDir()
	for name, content := range map[string][]byte{"cert.pem": chain, "key.pem": key, "Caddyfile": fmt.Appendf(nil, caddyfile, port, upstream)} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), content, 0o600))
	}
	cmd := exec.CommandContext(t.Context(), "caddy", "run")
	cmd.Dir, cmd.Env = dir, []string{"HOME=" + dir}
	if _, isTest := t.(*testing.T); isTest { // A benchmark always prints its log.
		cmd.Stderr = t.Output()
	}
	require.NoError(t, cmd.Start(), "to install Caddy, run as root: hack/packages.sh install webapps")
	t.Cleanup(func() { _ = cmd.Wait() }) // The test's context stops it.
	testwait.Until(t, "Caddy", func() error {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	return &Caddy{Port: port, CAFile: filepath.Join(dir, "cert.pem")}
}

// Transport returns a transport that sends every request to Caddy, over HTTP/2 or HTTP/1.1.
func (c *Caddy) Transport(t testing.TB, http2 bool) *http.Transport {
	t.Helper()
	roots, err := cert.NewPool(c.CAFile)
	require.NoError(t, err)
	transport := &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: roots}, ForceAttemptHTTP2: http2, DisableCompression: true,
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, "127.0.0.1:"+c.Port)
		},
	}
	t.Cleanup(transport.CloseIdleConnections)
	return transport
}
