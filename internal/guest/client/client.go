// Package client is the requester's SSH client for the guest agent.
package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/guest"
)

// Config specifies the guest to connect to and the credentials to use.
type Config struct {
	Endpoint string // host:port
	User     string // defaults to root
	// HostKeys are the accepted host keys, in authorized_keys format. The guest must present one of
	// them.
	HostKeys []string
	// Signer is the key to log in with. To log in with a certificate, use ssh.NewCertSigner.
	Signer ssh.Signer
	// DialContext opens the connection. If it is nil, a net.Dialer is used.
	DialContext func(ctx context.Context, network, address string) (net.Conn, error)
	// Agent is the path of the infra-guest that [Client.Data] uploads to a guest with an older agent.
	// If it is empty, the client searches next to this program and then on the PATH.
	Agent string
	// Version is the client's SSH identification string. The default selects the agent's own SSH
	// server. An interactive login must use TerminalVersion.
	Version string
}

// TerminalVersion is the [Config.Version] for interactive logins. It lacks
// [guest.ClientVersionPrefix], so the guest's OpenSSH and PAM handle the login if the guest has them.
const TerminalVersion = "SSH-2.0-kubectl_infra"

// keepAlive is both the interval between keepalive requests and the timeout for each reply. A call
// that waits for user data can otherwise leave the connection idle for hours.
const keepAlive = 15 * time.Second

// Client is a connection to a guest. It is safe for concurrent use.
type Client struct {
	ssh   *ssh.Client
	ended chan struct{}
	calls sync.WaitGroup
	agent string
	// program caches the result of dataProgram.
	program atomic.Pointer[string]
}

// Dial connects and logs in. Unless the Config is invalid, an error wraps ErrUnreachable,
// ErrHostKey or ErrLogin.
func Dial(ctx context.Context, config Config) (*Client, error) {
	keys, algorithms, err := parseHostKeys(config.HostKeys)
	if err != nil {
		return nil, err
	}
	if config.User == "" {
		config.User = "root"
	}
	if config.DialContext == nil {
		config.DialContext = new(net.Dialer).DialContext
	}
	conn, err := config.DialContext(ctx, "tcp", config.Endpoint)
	if err != nil {
		return nil, &ConnectError{unreachable(ctx, err)}
	}
	known, reached := false, false
	var wrongClock *ClockError
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	sshConn, channels, requests, err := ssh.NewClientConn(conn, config.Endpoint, &ssh.ClientConfig{
		User: config.User, Auth: []ssh.AuthMethod{ssh.PublicKeys(config.Signer)}, HostKeyAlgorithms: algorithms,
		ClientVersion: cmp.Or(config.Version, guest.ClientVersionPrefix+"client"),
		BannerCallback: func(banner string) error {
			wrongClock = parseClockBanner(banner)
			return nil
		},
		HostKeyCallback: func(_ string, _ net.Addr, key ssh.PublicKey) error {
			reached = true
			known = slices.Contains(keys, string(key.Marshal()))
			if !known {
				return ErrHostKey
			}
			return nil
		},
	})
	if !stop() && err == nil {
		err = errors.Join(ctx.Err(), sshConn.Close())
	}
	var negotiation *ssh.AlgorithmNegotiationError
	switch {
	case err == nil:
	case ctx.Err() != nil:
		return nil, unreachable(ctx, err)
	case reached && !known, errors.As(err, &negotiation) && negotiation.What == "host key":
		return nil, fmt.Errorf("%w: %s", ErrHostKey, config.Endpoint)
	case wrongClock != nil:
		return nil, wrongClock
	case known && !isConnectionError(err):
		return nil, fmt.Errorf("%w: %w", ErrLogin, err)
	default:
		return nil, unreachable(ctx, err)
	}
	c := &Client{ssh: ssh.NewClient(sshConn, channels, requests), ended: make(chan struct{}), agent: config.Agent}
	c.calls.Go(func() {
		_ = c.ssh.Wait() // the calls report the error
		close(c.ended)
	})
	c.calls.Go(c.keepAlive)
	return c, nil
}

// parseClockBanner parses the SSH banner in which the agent reports the guest's time. It returns
// nil for any other banner.
func parseClockBanner(banner string) *ClockError {
	text, found := strings.CutPrefix(banner, guest.ClockBanner)
	if at, err := time.Parse(time.RFC3339, strings.TrimSpace(text)); found && err == nil {
		return &ClockError{GuestTime: at}
	}
	return nil
}

// parseHostKeys parses host keys, and returns them with the host key algorithms that they require.
func parseHostKeys(lines []string) (keys, algorithms []string, err error) {
	for _, line := range lines {
		key, _, _, _, err := ssh.ParseAuthorizedKey([]byte(line))
		if err != nil {
			return nil, nil, fmt.Errorf("host key: %w", err)
		}
		keys = append(keys, string(key.Marshal()))
		if key.Type() == ssh.KeyAlgoRSA {
			algorithms = append(algorithms, ssh.KeyAlgoRSASHA512, ssh.KeyAlgoRSASHA256)
		} else {
			algorithms = append(algorithms, key.Type())
		}
	}
	if len(keys) == 0 {
		return nil, nil, errors.New("a host key is required")
	}
	return keys, algorithms, nil
}

// isConnectionError reports whether err is a transport failure rather than a rejection by the
// server.
func isConnectionError(err error) bool {
	var network net.Error
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, net.ErrClosed) ||
		errors.Is(err, io.ErrClosedPipe) || errors.As(err, &network)
}

// unreachable wraps err in ErrUnreachable. If ctx is done, err does not indicate a problem in the
// guest, so unreachable wraps the context's cause instead.
func unreachable(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return fmt.Errorf("%w: %w", ErrUnreachable, context.Cause(ctx))
	}
	return fmt.Errorf("%w: %w", ErrUnreachable, err)
}

// NewSession opens a session, for example for a terminal. The caller must limit the session's output.
// Closing the client interrupts the call. An error wraps ErrUnreachable.
func (c *Client) NewSession() (*ssh.Session, error) {
	session, err := c.ssh.NewSession()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	return session, nil
}

// OpenChannel opens an SSH channel. Closing the client interrupts the call.
func (c *Client) OpenChannel(kind string, data []byte) (ssh.Channel, <-chan *ssh.Request, error) {
	return c.ssh.OpenChannel(kind, data)
}

// Done returns a channel that is closed when the connection has ended.
func (c *Client) Done() <-chan struct{} { return c.ended }

// Close closes the connection and aborts the calls in progress.
func (c *Client) Close() error {
	err := c.ssh.Close()
	c.calls.Wait()
	if errors.Is(err, net.ErrClosed) {
		return nil // the connection was already closed
	}
	return err
}

// keepAlive closes the connection when the guest stops answering keepalive requests.
func (c *Client) keepAlive() {
	// All connections send their requests at the same time, so that the process wakes up once for them.
	untilNext := func() time.Duration { return time.Until(time.Now().Truncate(keepAlive).Add(keepAlive)) }
	timer := time.NewTimer(untilNext())
	defer timer.Stop()
	answered := make(chan struct{})
	for {
		select {
		case <-c.ended:
			return
		case <-timer.C:
		}
		c.calls.Go(func() {
			_, _, _ = c.ssh.SendRequest("keepalive@openssh.com", true, nil) // any reply shows that the guest is alive
			select {
			case answered <- struct{}{}:
			case <-c.ended:
			}
		})
		timer.Reset(keepAlive)
		select {
		case <-c.ended:
			return
		case <-answered:
			timer.Reset(untilNext())
		case <-timer.C:
			_ = c.ssh.Close()
			return
		}
	}
}
