package testpostgres

import (
	"fmt"
	"testing"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// Standby starts a replica that follows the server until Promote is called. The replica is stopped
// when the test ends. If sync is true, the server acknowledges a commit only after the replica has
// received it.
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
