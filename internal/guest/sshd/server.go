//go:build linux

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

// Config configures a Server.
type Config struct {
	HostKey ssh.Signer
	// Keys returns the authorized_keys lines that apply to a user who connects from the given
	// address.
	Keys      func(user *account.Account, client net.Addr) []authorized.Line
	Processes *process.Table
	// Path is the PATH of sessions.
	Path string
	// SFTP returns the command that serves SFTP on its standard streams.
	SFTP func() []string
	// Delegate, if set, can pass a new connection to another server. It returns true if that server
	// has taken over the connection. That server uses its own file descriptor for the connection.
	// The argument ctx is canceled when the login timeout expires.
	Delegate func(ctx context.Context, conn *net.TCPConn) bool
	// Maintenance, if set, returns the mode that the server reports in its identification and at each login.
	Maintenance func() guest.Maintenance
	// Report, if set, answers guest.ReportRequest.
	Report func() guest.Report
	// Peers, if set, serves the logins of guest.PeerUser, which can use nothing else of this server.
	Peers interface {
		Admits(key ssh.PublicKey) bool
		Serve(key ssh.PublicKey, conn ssh.Conn, channels <-chan ssh.NewChannel)
	}
}

// graceTime is how long a client may take to log in, and maxPendingLogins is how many clients may
// be logging in at once. Further connections are closed, so that unauthenticated clients cannot
// exhaust the server's memory.
const (
	graceTime        = time.Minute
	maxPendingLogins = 100
)

// Server is an SSH server.
type Server struct {
	Config
	ssh        ssh.ServerConfig
	loginSlots chan struct{} // a semaphore with one slot for each login in progress
	// closing is canceled when Close is called.
	closing    context.Context
	beginClose context.CancelFunc

	mu          sync.Mutex
	closed      bool
	connections map[net.Conn]struct{}
	sessions    sync.WaitGroup
	serving     sync.WaitGroup
}

// New returns a Server with the given configuration.
func New(config Config) *Server {
	s := &Server{Config: config, loginSlots: make(chan struct{}, maxPendingLogins), connections: map[net.Conn]struct{}{}}
	s.ssh = ssh.ServerConfig{PublicKeyCallback: s.admit}
	s.ssh.AddHostKey(config.HostKey)
	if s.Maintenance == nil {
		s.Maintenance = func() guest.Maintenance { return "" }
	}
	s.closing, s.beginClose = context.WithCancel(context.Background())
	return s
}

// permissionsKey is the key of a login's authorized.Permissions in ssh.Permissions.ExtraData.
type permissionsKey struct{}

// peerKey is the key of a peer's ssh.PublicKey in ssh.Permissions.ExtraData.
type peerKey struct{}

func (s *Server) admit(conn ssh.ConnMetadata, key ssh.PublicKey) (*ssh.Permissions, error) {
	if conn.User() == guest.PeerUser {
		if s.Peers == nil || !s.Peers.Admits(key) {
			return nil, authorized.ErrRefused
		}
		return &ssh.Permissions{ExtraData: map[any]any{peerKey{}: key}}, nil
	}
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
		permissions.CriticalOptions = c.CriticalOptions // the SSH library enforces source-address
	}
	return permissions, nil
}

// Serve accepts connections until ctx is canceled or the listener fails. It then closes the
// listener, but leaves existing connections open.
func (s *Server) Serve(ctx context.Context, listener net.Listener) error {
	defer context.AfterFunc(ctx, func() { _ = listener.Close() })()
	for {
		conn, err := listener.Accept()
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			var temporary interface{ Temporary() bool }
			if errors.As(err, &temporary) && temporary.Temporary() { // too many open files, or an aborted connection
				continue
			}
			return err
		}
		s.begin(ctx, conn)
	}
}

// begin serves a connection in the background. It closes the connection instead if too many logins
// are in progress or the server is closed.
func (s *Server) begin(ctx context.Context, conn net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		_ = conn.Close()
		return
	}
	select {
	case s.loginSlots <- struct{}{}:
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
		<-s.loginSlots
		_ = raw.Close()
		return
	}
	_ = raw.SetDeadline(time.Now().Add(graceTime))
	config := s.ssh
	config.ServerVersion = s.Maintenance().ServerVersion()
	conn, channels, requests, err := ssh.NewServerConn(raw, &config)
	<-s.loginSlots
	if err != nil {
		log.V(1).Info("Login failed", "err", err)
		_ = raw.Close()
		return
	}
	_ = raw.SetDeadline(time.Time{})
	defer conn.Close() //nolint:errcheck // all replies have been sent
	if key, ok := conn.Permissions.ExtraData[peerKey{}].(ssh.PublicKey); ok {
		s.serving.Go(func() { ssh.DiscardRequests(requests) })
		s.Peers.Serve(key, conn, channels)
		return
	}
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

// Close waits for the sessions to report their exit status, and then closes every connection. When
// ctx ends, Close stops waiting for sessions and clients.
func (s *Server) Close(ctx context.Context) {
	s.beginClose()
	await(ctx, &s.sessions)
	s.mu.Lock()
	s.closed = true
	for conn := range s.connections {
		if half, ok := conn.(interface{ CloseWrite() error }); ok {
			_ = half.CloseWrite() // a full close could discard data that the client has not read yet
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

// await waits until group is done or ctx is canceled.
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
