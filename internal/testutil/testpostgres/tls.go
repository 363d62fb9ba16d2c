package testpostgres

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"socialweb.computer/infra-apiserver/internal/testutil/testport"
)

// Secure restarts the server so that it accepts TCP connections, and returns the TCP address. These
// connections require TLS and a password. The arguments cert and key are the contents of the
// server's certificate and key files.
func (s *Server) Secure(t testing.TB, cert, key string) (address string) {
	t.Helper()
	hba := "local all all trust\nhostssl all all 127.0.0.1/32 scram-sha-256\n"
	if err := os.WriteFile(filepath.Join(s.data(), "pg_hba.conf"), []byte(hba), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, from := range map[string]string{"server.crt": cert, "server.key": key} {
		s.writePrivate(t, filepath.Join(s.data(), name), from)
	}
	return s.ListenTCP(t, "ssl=on")
}

// ListenTCP restarts the server on a free TCP port with further settings, and returns its address.
func (s *Server) ListenTCP(t testing.TB, settings ...string) (address string) {
	t.Helper()
	address, err := testport.Free()
	if err != nil {
		t.Fatal(err)
	}
	s.Stop(syscall.SIGINT)
	host, port, _ := strings.Cut(address, ":")
	s.port = port
	if err := s.Start(append(settings, "listen_addresses="+host)...); err != nil {
		t.Fatal(err)
	}
	return address
}

// writePrivate writes a file that only the user of the PostgreSQL programs can read.
func (s *Server) writePrivate(t testing.TB, path, content string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	if c := credential(); c != nil {
		if err := os.Chown(path, int(c.Uid), int(c.Gid)); err != nil {
			t.Fatal(err)
		}
	}
}
