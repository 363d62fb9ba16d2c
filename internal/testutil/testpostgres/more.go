package testpostgres

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"socialweb.computer/infra-apiserver/internal/testutil/testport"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// Standby starts a replica that follows the server until Promote is called, and stops it when the
// test ends. If sync is true, the server acknowledges a commit only after the replica has it.
func (s *Server) Standby(t testing.TB, sync bool) *Server {
	t.Helper()
	copied, err := newServer()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(copied.Remove)
	if err := copied.program("pg_basebackup", "-h", s.dir, "-U", "postgres", "-D", copied.data(), "-R", "--checkpoint=fast", "--no-sync").Run(); err != nil {
		t.Fatalf("pg_basebackup: %v: %s", err, copied.log.String())
	}
	if err := copied.Start(); err != nil {
		t.Fatal(err)
	}
	if sync {
		s.Exec(t, "ALTER SYSTEM SET synchronous_standby_names = '*'")
		s.Exec(t, "SELECT pg_reload_conf()")
		testwait.Until(t, "the standby to become synchronous", func() error {
			var state string
			s.Get(t, "SELECT coalesce(max(sync_state), 'none') FROM pg_stat_replication", &state)
			if state != "sync" {
				return fmt.Errorf("sync_state = %q, want sync", state)
			}
			return nil
		})
	}
	return copied
}

// Promote makes a standby the primary.
func (s *Server) Promote(t testing.TB) {
	t.Helper()
	s.Exec(t, "SELECT pg_promote()")
}

// Secure restarts the server so that it accepts TCP connections, which require TLS and a password.
// cert and key are the contents of the server's certificate and key files. It returns the TCP
// address.
func (s *Server) Secure(t testing.TB, cert, key string) (address string) {
	t.Helper()
	address, err := testport.Free()
	if err != nil {
		t.Fatal(err)
	}
	s.Stop(syscall.SIGINT)
	hba := "local all all trust\nhostssl all all 127.0.0.1/32 scram-sha-256\n"
	if err := os.WriteFile(filepath.Join(s.data(), "pg_hba.conf"), []byte(hba), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, from := range map[string]string{"server.crt": cert, "server.key": key} {
		s.writePrivate(t, filepath.Join(s.data(), name), from)
	}
	host, port, _ := strings.Cut(address, ":")
	s.port = port
	if err := s.Start("ssl=on", "listen_addresses="+host); err != nil {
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

// Pooler starts PgBouncer in front of the server, with a pool mode such as transaction, and returns
// its connection string. PgBouncer is stopped when the test ends.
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

// Dump saves the database with pg_dump, and returns the path of the file.
func (s *Server) Dump(t testing.TB) string {
	t.Helper()
	file := filepath.Join(s.dir, "dump.sql")
	if err := s.program("pg_dump", "-h", s.dir, "-p", s.port, "-U", "postgres", "-f", file).Run(); err != nil {
		t.Fatalf("pg_dump: %v: %s", err, s.log.String())
	}
	return file
}

// Restore loads a file that Dump wrote, one statement at a time.
func (s *Server) Restore(t testing.TB, file string) {
	t.Helper()
	if err := s.program("psql", "-h", s.dir, "-p", s.port, "-U", "postgres", "-v", "ON_ERROR_STOP=1", "-q", "-f", file).Run(); err != nil {
		t.Fatalf("psql: %v: %s", err, s.log.String())
	}
}

// Psql fails the test unless psql can log in with a connection string.
func (s *Server) Psql(t testing.TB, address string) {
	t.Helper()
	cmd := s.program("psql", "--no-psqlrc", "--no-password", "-c", "SELECT", address)
	cmd.Env = append(os.Environ(), "HOME="+s.dir) // it looks for client certificates there
	if err := cmd.Run(); err != nil {
		t.Fatalf("psql %q: %v: %s", address, err, s.log.String())
	}
}
