package relay

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"
)

// session is one SSH connection to the relay. It accepts forwarded connections itself instead of
// using the listeners of golang.org/x/crypto/ssh. Those listeners can deadlock if the SSH
// connection is lost while several forwarded connections are waiting.
type session struct {
	client *ssh.Client
	// address is the address at which the relay listens.
	address string
	// ctx is canceled when the connection closes.
	ctx     context.Context
	running sync.WaitGroup

	mu       sync.Mutex // guards the fields below
	forwards map[int]*forward
	total    int
}

// forward is a port at which the relay listens.
type forward struct {
	ctx    context.Context
	cancel context.CancelFunc
	handle handler
	owner  string
	// connections and rejected are guarded by the lock of the session.
	connections, rejected int
}

// handler serves a forwarded connection. The context named closed is canceled when the relay closes
// the connection. The connection may still have unread data at that time.
type handler func(ctx, closed context.Context, conn ssh.Channel, client netip.Addr)

// newSession serves a connection until it is lost or ctx is canceled. The caller must close the session.
func newSession(ctx context.Context, client *ssh.Client) *session {
	ctx, cancel := context.WithCancel(ctx)
	context.AfterFunc(ctx, func() { _ = client.Close() })
	s := &session{client: client, address: "0.0.0.0", ctx: ctx, forwards: map[int]*forward{}}
	opened := client.HandleChannelOpen("forwarded-tcpip")
	s.running.Go(func() {
		defer cancel()
		for open := range opened {
			s.accept(open)
		}
	})
	return s
}

func (s *session) close() {
	_ = s.client.Close() // it may already be lost
	s.running.Wait()
}

// request sends an SSH global request. If the relay does not answer in time, request closes the
// connection.
func (s *session) request(name string, payload []byte) (granted bool, err error) {
	timer := time.AfterFunc(timeout, func() { _ = s.client.Close() })
	defer timer.Stop()
	granted, _, err = s.client.SendRequest(name, true, payload)
	return granted, err
}

// forwardRequest returns the payload of an SSH forwarding request (RFC 4254, section 7.1).
func (s *session) forwardRequest(port int) []byte {
	return ssh.Marshal(struct {
		Address string
		Port    uint32
	}{s.address, uint32(port)})
}

// listen forwards a port unless it is already forwarded. It returns ErrPortTaken if the relay refuses.
func (s *session) listen(port int, owner string, handle handler) error {
	s.mu.Lock()
	exists := s.forwards[port] != nil
	if !exists {
		f := &forward{handle: handle, owner: owner}
		f.ctx, f.cancel = context.WithCancel(s.ctx)
		s.forwards[port] = f
	}
	s.mu.Unlock()
	if exists {
		return nil
	}
	granted, err := s.request("tcpip-forward", s.forwardRequest(port))
	if !granted {
		s.forget(port)
		return cmp.Or(err, ErrPortTaken)
	}
	return nil
}

// unlisten stops forwarding a port, and ends its connections.
func (s *session) unlisten(port int) {
	s.forget(port)
	_, _ = s.request("cancel-tcpip-forward", s.forwardRequest(port)) // a lost connection is noticed elsewhere
}

func (s *session) forget(port int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forwards[port].cancel()
	delete(s.forwards, port)
}

func (s *session) ports() []int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.forwards))
}

// accept handles the relay's request to open a channel. If the channel is a connection to a
// forwarded port, accept starts the port's handler. It rejects all other channels.
func (s *session) accept(open ssh.NewChannel) {
	var target struct {
		Address string
		Port    uint32
		Origin  []byte `ssh:"rest"`
	}
	err := ssh.Unmarshal(open.ExtraData(), &target)
	s.mu.Lock()
	f := s.forwards[int(target.Port)]
	s.mu.Unlock()
	if err != nil || f == nil || !s.acquire(f) {
		_ = open.Reject(ssh.Prohibited, "the port is not forwarded or has too many connections") // a lost connection is noticed elsewhere
		return
	}
	s.running.Go(func() {
		defer s.release(f)
		conn, requests, err := open.Accept()
		if err != nil {
			return
		}
		closed, cancel := context.WithCancel(f.ctx)
		// The connection counts toward the limits until the relay closes it. If the client does not
		// read its data, the connection can stay open after the handler has returned.
		var relayed sync.WaitGroup
		relayed.Go(func() {
			defer cancel()
			ssh.DiscardRequests(requests)
		})
		f.handle(f.ctx, closed, conn, parseOrigin(target.Origin))
		_ = conn.Close() // the peers detect lost data
		relayed.Wait()
	})
}

// parseOrigin returns the client's address from a request to open a channel (RFC 4254, section 7.2), or the zero value.
func parseOrigin(data []byte) netip.Addr {
	var origin struct {
		Address string
		Port    uint32
	}
	if ssh.Unmarshal(data, &origin) != nil {
		return netip.Addr{}
	}
	address, _ := netip.ParseAddr(origin.Address) // an invalid address is unknown
	return address.Unmap().WithZone("")
}

// spliceTo returns a handler that connects to a port of this host, and copies until both directions have ended.
func (c *Config) spliceTo(port int) handler {
	return func(ctx, closed context.Context, remote ssh.Channel, client netip.Addr) {
		if c.Gateway && !client.IsLoopback() {
			return
		}
		dialing, cancel := context.WithTimeout(ctx, timeout)
		local, err := c.Dial(dialing, c.Target(port), client)
		cancel()
		if err != nil {
			return
		}
		defer local.Close() //nolint:errcheck // the peers detect lost data
		defer context.AfterFunc(ctx, func() { _, _ = local.Close(), remote.Close() })()
		// After the client disconnects, the guest has a limited time to read the remaining data.
		defer context.AfterFunc(closed, func() { _ = local.SetDeadline(time.Now().Add(timeout)) })()
		var upload sync.WaitGroup
		upload.Go(func() { copyUntilEOF(local.(halfCloser), remote) })
		copyUntilEOF(remote, local)
		upload.Wait()
	}
}

// halfCloser is a connection whose sending side can be closed separately.
type halfCloser interface {
	io.WriteCloser
	CloseWrite() error
}

// copyUntilEOF copies one direction and then closes the destination for writing. After an error, it
// closes the destination completely.
func copyUntilEOF(to halfCloser, from io.Reader) {
	_, err := io.Copy(to, from)
	if errors.Join(err, to.CloseWrite()) != nil {
		_ = to.Close()
	}
}
