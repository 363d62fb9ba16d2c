// Package testpostgres starts PostgreSQL servers for tests. It uses the programs from Debian's
// package or from the PATH. Each server listens on its own socket.
package testpostgres

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
)

// startTimeout allows for a busy machine.
const startTimeout = 2 * time.Minute

// Server is a PostgreSQL server with its own data directory. PostgreSQL refuses to run as root, so
// the directory may belong to another user.
type Server struct {
	dir  string
	port string // also part of the Unix socket's name
	cmd  *exec.Cmd
	done chan struct{} // closed when the process has exited
	log  testbinary.Buffer
}

// New creates and starts an empty database, which is removed when the test ends.
func New(t testing.TB, settings ...string) *Server {
	t.Helper()
	s, err := Run(settings...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Remove)
	return s
}

// Run is like New, but the caller must call Remove.
func Run(settings ...string) (*Server, error) {
	s, err := newServer()
	if err != nil {
		return nil, err
	}
	if err := s.program("initdb", "-D", s.data(), "-U", "postgres", "-A", "trust", "-E", "UTF8", "--locale=C", "--no-sync").Run(); err != nil {
		return nil, errors.Join(fmt.Errorf("initdb: %w: %s", err, s.log.String()), os.RemoveAll(s.dir))
	}
	if err := s.Start(settings...); err != nil {
		s.Remove()
		return nil, err
	}
	return s, nil
}

func newServer() (*Server, error) {
	dir, err := os.MkdirTemp("", "test-pg-")
	if err != nil {
		return nil, err
	}
	s := &Server{dir: dir, port: "5432"}
	if c := credential(); c != nil {
		if err := os.Chown(dir, int(c.Uid), int(c.Gid)); err != nil {
			return nil, err
		}
	}
	return s, nil
}

func (s *Server) data() string { return filepath.Join(s.dir, "data") }

// credential returns the Unix user under which to run the PostgreSQL programs. It returns nil
// unless the test runs as root.
func credential() *syscall.Credential {
	if os.Getuid() != 0 {
		return nil
	}
	for _, name := range []string{"postgres", "nobody"} {
		if u, err := user.Lookup(name); err == nil {
			uid, _ := strconv.ParseUint(u.Uid, 10, 32)
			gid, _ := strconv.ParseUint(u.Gid, 10, 32)
			return &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
		}
	}
	return nil
}

// program returns a command for a PostgreSQL program. Debian installs most of them outside the
// PATH.
func (s *Server) program(name string, args ...string) *exec.Cmd {
	path := name
	if found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/" + name); len(found) > 0 {
		path = slices.Max(found)
	} else if found, err := exec.LookPath("/usr/sbin/" + name); err == nil {
		path = found
	}
	cmd := exec.Command(path, args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = s.dir, &s.log, &s.log
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: credential(), Setpgid: true}
	return cmd
}

// DSN returns the connection string.
func (s *Server) DSN() string {
	return "host=" + s.dir + " port=" + s.port + " user=postgres dbname=postgres"
}

// Start starts the server with settings such as "fsync=on", and waits until it responds. By default
// fsync is off, so commits survive a crash of the server but not of the machine.
func (s *Server) Start(settings ...string) error {
	args := []string{"-D", s.data(), "-k", s.dir, "-p", s.port, "-c", "listen_addresses=", "-c", "fsync=off", "-c", "max_connections=200"}
	for _, set := range settings {
		args = append(args, "-c", set)
	}
	s.cmd = s.program("postgres", args...)
	if err := s.cmd.Start(); err != nil {
		return fmt.Errorf("PostgreSQL: %w (install the Debian package postgresql)", err)
	}
	cmd, done := s.cmd, make(chan struct{})
	s.done = done
	go func() {
		defer close(done)
		_ = cmd.Wait() // the log explains the exit
	}()
	for end := time.Now().Add(startTimeout); ; {
		err := s.ping()
		if err == nil {
			return nil
		}
		select {
		case <-done:
		case <-time.After(10 * time.Millisecond):
			if time.Now().Before(end) {
				continue
			}
		}
		return fmt.Errorf("PostgreSQL: %w: %s", err, s.log.String())
	}
}

func (s *Server) ping() error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	conn, err := pgx.Connect(ctx, s.DSN())
	if err != nil {
		return err
	}
	return conn.Close(ctx)
}

// killBackends simulates the loss of the machine by killing the backends before the postmaster is
// killed. If backends outlived the postmaster, they would briefly expose commits that no standby
// has confirmed.
func (s *Server) killBackends() {
	pid := s.cmd.Process.Pid
	_ = s.cmd.Process.Signal(syscall.SIGSTOP) // prevents new backends; the process may have exited
	children, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%d/children", pid, pid))
	for _, child := range strings.Fields(string(children)) {
		if n, err := strconv.Atoi(child); err == nil {
			_ = syscall.Kill(n, syscall.SIGKILL) // the process may have exited
		}
	}
}

// Stop stops the server with a signal: SIGINT for a fast shutdown, SIGQUIT for an immediate
// shutdown, or SIGKILL.
func (s *Server) Stop(how syscall.Signal) {
	if s.done == nil {
		return
	}
	if how == syscall.SIGKILL {
		s.killBackends()
	}
	_ = s.cmd.Process.Signal(how) // it may have ended
	<-s.done
	s.done = nil
	_ = os.Remove(filepath.Join(s.data(), "postmaster.pid"))
}

// Remove stops the server and deletes its data.
func (s *Server) Remove() {
	s.Stop(syscall.SIGQUIT)
	_ = os.RemoveAll(s.dir) // a leftover temporary directory is harmless
}

// Exec runs SQL as the server's superuser.
func (s *Server) Exec(t testing.TB, sql string, args ...any) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), s.DSN())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(context.WithoutCancel(t.Context())) //nolint:errcheck // the connection is no longer needed
	if _, err := conn.Exec(t.Context(), sql, args...); err != nil {
		t.Fatalf("%s: %v", sql, err)
	}
}

// Get reads one row.
func (s *Server) Get(t testing.TB, sql string, into ...any) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), s.DSN())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(context.WithoutCancel(t.Context())) //nolint:errcheck // the connection is no longer needed
	if err := conn.QueryRow(t.Context(), sql).Scan(into...); err != nil {
		t.Fatalf("%s: %v", sql, err)
	}
}
