package testpostgres

import (
	"os"
	"path/filepath"
	"testing"
)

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
