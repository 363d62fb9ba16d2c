package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/guest"
)

// openTimeout is how long a guest may leave a request for a port unanswered before it loses its
// connection. It is longer than the connect timeout of Linux.
const openTimeout = 5 * time.Minute

// DialPort connects to a TCP port on the guest's loopback interface. It tries IPv4 and then IPv6. The
// context limits only the attempt to connect. The connection does not support deadlines. An error
// wraps ErrPortClosed or ErrUnreachable.
func (c *Client) DialPort(ctx context.Context, port int) (net.Conn, error) {
	return c.dialLoopback(ctx, "127.0.0.1", port)
}

// DialPublicPort is like DialPort for a client that can be anyone. The service does not see it as 127.0.0.1.
func (c *Client) DialPublicPort(ctx context.Context, port int) (net.Conn, error) {
	return c.dialLoopback(ctx, guest.PublicOriginator, port)
}

func (c *Client) dialLoopback(ctx context.Context, originator string, port int) (net.Conn, error) {
	conn, err := c.forward(ctx, originator, "127.0.0.1", port)
	if errors.Is(err, ErrPortClosed) {
		return c.forward(ctx, originator, "::1", port)
	}
	return conn, err
}

// forward opens a direct-tcpip channel (RFC 4254, section 7.2). Its goroutines exit at the latest when
// the connection is closed.
func (c *Client) forward(ctx context.Context, originator, host string, port int) (net.Conn, error) {
	opened, failed := make(chan net.Conn), make(chan error, 1)
	go func() {
		unanswered := time.AfterFunc(openTimeout, func() { _ = c.ssh.Close() })
		channel, requests, err := c.ssh.OpenChannel("direct-tcpip", ssh.Marshal(struct {
			Host       string
			Port       uint32
			Originator string
			OriginPort uint32
		}{host, uint32(port), originator, 0}))
		unanswered.Stop()
		if err != nil {
			failed <- err
			return
		}
		open, closeChannel := context.WithCancel(context.WithoutCancel(ctx))
		defer closeChannel()
		gone := make(chan struct{})
		go func() {
			ssh.DiscardRequests(requests)
			close(gone)
		}()
		select {
		case opened <- &portConn{Channel: channel, conn: c.ssh, close: closeChannel}:
		case <-ctx.Done():
			closeChannel()
		}
		select {
		case <-open.Done():
		case <-gone:
			return
		}
		// A read returns only after the guest has confirmed the close, so a guest that withholds
		// the confirmation loses its connection.
		timer := time.AfterFunc(2*keepAlive, func() { _ = c.ssh.Close() })
		defer timer.Stop()
		_ = channel.Close()
		<-gone
	}()
	select {
	case conn := <-opened:
		return conn, nil
	case <-ctx.Done():
		return nil, unreachable(ctx, nil)
	case err := <-failed:
		if _, rejected := errors.AsType[*ssh.OpenChannelError](err); rejected {
			return nil, fmt.Errorf("%w: %d", ErrPortClosed, port)
		}
		return nil, unreachable(ctx, err)
	}
}

// portConn is a forwarded channel. Its Close method does not wait for the guest.
type portConn struct {
	ssh.Channel
	conn  ssh.Conn
	close context.CancelFunc
}

// ConfirmEOF returns an error if the SSH connection is broken. Read returns io.EOF in that case too, so
// only a round trip shows that the service ended the stream.
func (p *portConn) ConfirmEOF() error {
	if _, _, err := p.conn.SendRequest("keepalive@openssh.com", true, nil); err != nil {
		return ErrUnreachable
	}
	return nil
}

func (p *portConn) Close() error {
	p.close()
	return nil
}

func (*portConn) LocalAddr() net.Addr              { return &net.TCPAddr{} }
func (*portConn) RemoteAddr() net.Addr             { return &net.TCPAddr{} }
func (*portConn) SetDeadline(time.Time) error      { return os.ErrNoDeadline }
func (*portConn) SetReadDeadline(time.Time) error  { return os.ErrNoDeadline }
func (*portConn) SetWriteDeadline(time.Time) error { return os.ErrNoDeadline }
