// Package sshd is the guest's SSH server. It authenticates with authorized keys and supports shells,
// commands, SFTP, and the forwarding of ports, Unix sockets and the SSH agent.
package sshd

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/account"
	"socialweb.computer/infra-apiserver/internal/guest/authorized"
	"socialweb.computer/infra-apiserver/internal/guest/process"
)

// Config says whom to serve, and with what.
type Config struct {
	HostKey ssh.Signer
	// Keys returns the lines that admit a user from a client's address.
	Keys      func(user *account.Account, client net.Addr) []authorized.Line
	Processes *process.Table
	// Path is the PATH of sessions.
	Path string
	// SFTP returns the command that serves SFTP on its standard streams.
	SFTP func() []string
	// Delegate, if set, can pass a new connection to another server. If it returns true, the other
	// server has its own descriptor. ctx ends when the client's time to log in is over.
	Delegate func(ctx context.Context, conn *net.TCPConn) bool
	// Maintenance, if set, returns the mode that the server reports in its identification and at each login.
	Maintenance func() guest.Maintenance
}

// graceTime is how long a client may take to log in, and waiting how many may do so at
// once: others are sent away, so that nobody can fill the server's memory from outside.
const (
	graceTime = time.Minute
	waiting   = 100
)

// Server serves ssh.
type Server struct {
	Config
	ssh      ssh.ServerConfig
	loggedIn chan struct{} // a place for each who is logging in
	// closing ends when Close is called.
	closing    context.Context
	beginClose context.CancelFunc

	mu          sync.Mutex
	closed      bool
	connections map[net.Conn]struct{}
	sessions    sync.WaitGroup
	serving     sync.WaitGroup
}

// New makes a server.
func New(config Config) *Server {
	s := &Server{Config: config, loggedIn: make(chan struct{}, waiting), connections: map[net.Conn]struct{}{}}
	s.ssh = ssh.ServerConfig{PublicKeyCallback: s.admit}
	s.ssh.AddHostKey(config.HostKey)
	if s.Maintenance == nil {
		s.Maintenance = func() guest.Maintenance { return "" }
	}
	s.closing, s.beginClose = context.WithCancel(context.Background())
	return s
}

// permissionsKey is where a login's rights are in its permissions.
type permissionsKey struct{}

func (s *Server) admit(conn ssh.ConnMetadata, key ssh.PublicKey) (*ssh.Permissions, error) {
	user, err := account.Lookup(conn.User())
	if err != nil {
		return nil, err
	}
	now := time.Now()
	rights, err := authorized.Check(s.Keys(user, conn.RemoteAddr()), user.Name, key, now)
	if errors.Is(err, authorized.ErrClock) {
		return nil, &ssh.BannerError{Err: err, Message: guest.ClockBanner + now.UTC().Format(time.RFC3339) + "\r\n"}
	}
	if err != nil {
		return nil, err
	}
	permissions := &ssh.Permissions{ExtraData: map[any]any{permissionsKey{}: rights}}
	if c, ok := key.(*ssh.Certificate); ok {
		permissions.CriticalOptions = c.CriticalOptions // source-address is the library's
	}
	return permissions, nil
}

// Serve serves until ctx ends or the listener fails, and closes the listener. Who is
// connected stays so.
func (s *Server) Serve(ctx context.Context, listener net.Listener) error {
	defer context.AfterFunc(ctx, func() { _ = listener.Close() })()
	for {
		conn, err := listener.Accept()
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			var temporary interface{ Temporary() bool }
			if errors.As(err, &temporary) && temporary.Temporary() { // too many files, or gone again
				continue
			}
			return err
		}
		s.begin(ctx, conn)
	}
}

// begin serves a connection, unless there are too many that aren't logged in, or the server
// is closed.
func (s *Server) begin(ctx context.Context, conn net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		_ = conn.Close()
		return
	}
	select {
	case s.loggedIn <- struct{}{}:
	default:
		_ = conn.Close()
		return
	}
	s.connections[conn] = struct{}{}
	s.serving.Go(func() {
		defer func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			delete(s.connections, conn)
		}()
		s.serve(ctx, conn)
	})
}

func (s *Server) delegate(ctx context.Context, raw net.Conn) bool {
	conn, ok := raw.(*net.TCPConn)
	if !ok || s.Delegate == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, graceTime)
	defer cancel()
	defer context.AfterFunc(s.closing, cancel)()
	return s.Delegate(ctx, conn)
}

func (s *Server) serve(ctx context.Context, raw net.Conn) {
	log := klog.FromContext(ctx).WithValues("client", raw.RemoteAddr().String())
	if s.delegate(ctx, raw) {
		<-s.loggedIn
		_ = raw.Close()
		return
	}
	_ = raw.SetDeadline(time.Now().Add(graceTime))
	config := s.ssh
	config.ServerVersion = s.Maintenance().ServerVersion()
	conn, channels, requests, err := ssh.NewServerConn(raw, &config)
	<-s.loggedIn
	if err != nil {
		log.V(1).Info("Login failed", "err", err)
		_ = raw.Close()
		return
	}
	_ = raw.SetDeadline(time.Time{})
	defer conn.Close() //nolint:errcheck // the client has what it was told
	user, err := account.Lookup(conn.User())
	if err != nil {
		log.Error(err, "Failed to look up the authenticated user")
		return
	}
	c := &connection{
		server: s, conn: conn, user: user, log: log.WithValues("user", user.Name), listeners: map[string]net.Listener{},
		rights: conn.Permissions.ExtraData[permissionsKey{}].(*authorized.Permissions),
	}
	c.log.V(1).Info("Logged in")
	defer c.close()
	s.serving.Go(func() { c.global(requests) })
	for channel := range channels {
		c.open(channel)
	}
}

// Close lets the sessions whose processes have ended say so, and ends every connection. ctx
// bounds how long clients may take to hear it.
func (s *Server) Close(ctx context.Context) {
	s.beginClose()
	await(ctx, &s.sessions)
	s.mu.Lock()
	s.closed = true
	for conn := range s.connections {
		if half, ok := conn.(interface{ CloseWrite() error }); ok {
			_ = half.CloseWrite() // a whole one could take back what the client hasn't read
		}
	}
	s.mu.Unlock()
	await(ctx, &s.serving)
	s.mu.Lock()
	for conn := range s.connections {
		_ = conn.Close()
	}
	s.mu.Unlock()
	s.serving.Wait()
}

// await a group, but no longer than ctx.
func await(ctx context.Context, group *sync.WaitGroup) {
	done := make(chan struct{})
	go func() {
		group.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-ctx.Done():
	}
}
