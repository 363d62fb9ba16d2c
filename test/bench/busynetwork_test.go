package bench

import (
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/atproto/devpds"
	"socialweb.computer/infra-apiserver/internal/testutil/testjetstream"
	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
)

// meteredNetwork serves embedded PDSes, their PLC directory and a Jetstream over TLS. It counts the
// bytes that the installations send and receive. The benchmark itself connects to other addresses,
// where nothing is counted.
type meteredNetwork struct {
	bytes, firehoses atomic.Int64
	// If delay is set, it wraps each handler whose traffic is counted.
	delay     func(http.Handler) http.Handler
	directory string
	// homes maps DIDs to their PDSes. It is complete before the first installation starts.
	homes map[string]http.Handler
	// direct contains the PDS URLs whose traffic is not counted.
	direct []string
}

func newMeteredNetwork(b *testing.B, delay func(http.Handler) http.Handler) *meteredNetwork {
	b.Helper()
	n := &meteredNetwork{delay: delay, homes: map[string]http.Handler{}}
	directory := n.listen(b)
	n.serve(directory, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if home := n.homes[strings.TrimPrefix(r.URL.Path, "/")]; home != nil {
			home.ServeHTTP(w, r)
			return
		}
		http.NotFound(w, r)
	}))
	n.directory = directory.URL
	// All httptest servers have the same certificate.
	authority := filepath.Join(b.TempDir(), "ca.crt")
	require.NoError(b, os.WriteFile(authority, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: directory.Certificate().Raw}), 0o600))
	b.Setenv("SSL_CERT_FILE", authority)
	return n
}

func (n *meteredNetwork) listen(b *testing.B) *httptest.Server {
	b.Helper()
	s := httptest.NewUnstartedServer(nil)
	s.Listener = meteredListener{s.Listener, &n.bytes}
	b.Cleanup(s.Close)
	return s
}

func (n *meteredNetwork) serve(s *httptest.Server, h http.Handler) {
	if n.delay != nil {
		h = n.delay(h)
	}
	s.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "subscribeRepos") {
			n.firehoses.Add(1)
			defer n.firehoses.Add(-1)
		}
		h.ServeHTTP(w, r)
	})
	s.StartTLS()
}

// addPDS starts a PDS, and returns it with a client for each account. The installations use the
// PDS's URL field, and their traffic is counted. The returned clients use another URL, where
// traffic is not counted.
func (n *meteredNetwork) addPDS(b *testing.B, names ...string) (*testpds.Server, map[string]*testpds.Client) {
	b.Helper()
	counted := n.listen(b)
	c := devpds.Config{Memory: true, ListenAddr: "-", PublicURL: fmt.Sprint("https://", counted.Listener.Addr())}
	for _, name := range names {
		c.Accounts = append(c.Accounts, devpds.AccountConfig{Handle: name + ".test"})
	}
	pds, err := devpds.Open(c)
	require.NoError(b, err)
	n.serve(counted, pds.Handler())
	direct := httptest.NewServer(pds.Handler())
	b.Cleanup(direct.Close)
	b.Cleanup(func() { _ = pds.Close() })
	n.direct = append(n.direct, direct.URL)
	s := &testpds.Server{URL: direct.URL, PLCURL: n.directory}
	for _, a := range pds.Accounts() {
		s.Accounts = append(s.Accounts, testpds.Account{Handle: a.Handle, DID: a.DID, Password: a.Password})
		n.homes[a.DID] = pds.Handler()
	}
	clients := s.Clients()
	s.URL = counted.URL
	return s, clients
}

// addJetstream starts a Jetstream for the PDSes that exist, and returns its URL.
func (n *meteredNetwork) addJetstream(b *testing.B) string {
	b.Helper()
	s := n.listen(b)
	n.serve(s, testjetstream.Handler(b, n.direct...))
	return s.URL
}

type meteredListener struct {
	net.Listener
	bytes *atomic.Int64
}

func (l meteredListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return meteredConn{conn, l.bytes}, nil
}

type meteredConn struct {
	net.Conn
	bytes *atomic.Int64
}

func (c meteredConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.bytes.Add(int64(n))
	return n, err
}

func (c meteredConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	c.bytes.Add(int64(n))
	return n, err
}
