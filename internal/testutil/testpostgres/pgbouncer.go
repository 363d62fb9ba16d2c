package testpostgres

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// Pooler starts PgBouncer in front of the server and returns PgBouncer's connection string. The
// argument is a pool mode such as "transaction". PgBouncer is stopped when the test ends.
func (s *Server) Pooler(t testing.TB, mode string) string {
	t.Helper()
	dir := filepath.Join(s.dir, mode)
	if err := os.Mkdir(dir, 0o777); err != nil { // PgBouncer may run as another user
		t.Fatal(err)
	}
	if err := os.Chmod(dir, 0o777); err != nil {
		t.Fatal(err)
	}
	ini := filepath.Join(dir, "pgbouncer.ini")
	s.writePrivate(t, ini, fmt.Sprintf("[databases]\npostgres = host=%s port=%s user=postgres\n[pgbouncer]\nlisten_addr =\nunix_socket_dir = %s\nlisten_port = 6432\nauth_type = any\npool_mode = %s\n",
		s.dir, s.port, dir, mode))
	cmd := s.program("pgbouncer", ini)
	if err := cmd.Start(); err != nil {
		t.Fatalf("PgBouncer: %v (install the Debian package pgbouncer)", err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGQUIT) // it may have ended
		_ = cmd.Wait()
	})
	address := "host=" + dir + " port=6432 user=postgres dbname=postgres"
	testwait.Until(t, "PgBouncer to accept connections", func() error {
		config, err := pgx.ParseConfig(address)
		if err != nil {
			return err
		}
		config.ConnectTimeout = time.Second
		conn, err := pgx.ConnectConfig(t.Context(), config)
		if err != nil {
			return fmt.Errorf("%w: %s", err, s.log.String())
		}
		return conn.Close(t.Context())
	})
	return address
}
