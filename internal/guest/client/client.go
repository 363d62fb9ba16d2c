// Package client is the requester's SSH client for the guest agent.
package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/guest"
)

// Config says which guest, and who asks.
type Config struct {
	Endpoint string // host:port
	User     string // root, if it is empty
	// HostKeys are in the form of authorized_keys. The guest has to have one of them.
	HostKeys []string
	// Signer is the key to log in with; with a certificate: ssh.NewCertSigner.
	Signer ssh.Signer
	// DialContext connects; nil: as net.Dialer does.
	DialContext func(ctx context.Context, network, address string) (net.Conn, error)
}

// The other side is asked this often whether it is there, and given as long for an answer:
// while a call waits for user data, nothing else is said for hours.
const keepAlive = 15 * time.Second

// Client is a connection with a guest. Calls may come at once.
type Client struct {
	ssh   *ssh.Client
	ended chan struct{}
	calls sync.WaitGroup
}

// Dial connects and logs in. The errors are ErrUnreachable, ErrHostKey and ErrLogin, or of
// the Config.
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
		return nil, unreachable(ctx, err)
	}
	known, reached := false, false
	var wrongClock *ClockError
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	sshConn, channels, requests, err := ssh.NewClientConn(conn, config.Endpoint, &ssh.ClientConfig{
		User: config.User, Auth: []ssh.AuthMethod{ssh.PublicKeys(config.Signer)}, HostKeyAlgorithms: algorithms,
		ClientVersion: guest.ClientVersionPrefix + "client",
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
	case known && !broken(err):
		return nil, fmt.Errorf("%w: %w", ErrLogin, err)
	default:
		return nil, unreachable(ctx, err)
	}
	c := &Client{ssh: ssh.NewClient(sshConn, channels, requests), ended: make(chan struct{})}
	c.calls.Go(func() {
		_ = c.ssh.Wait() // why it ended is told by the calls
		close(c.ended)
	})
	c.calls.Go(c.keepAlive)
	return c, nil
}

// parseClockBanner returns nil for any banner other than the agent's report of its time.
func parseClockBanner(banner string) *ClockError {
	text, found := strings.CutPrefix(banner, guest.ClockBanner)
	if at, err := time.Parse(time.RFC3339, strings.TrimSpace(text)); found && err == nil {
		return &ClockError{GuestTime: at}
	}
	return nil
}

// parseHostKeys reads keys, and says by which algorithms they are shown.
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

// broken is whether err is the connection's, not what the other side said.
func broken(err error) bool {
	var network net.Error
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, net.ErrClosed) ||
		errors.Is(err, io.ErrClosedPipe) || errors.As(err, &network)
}

// unreachable tells an end of ctx as such, for then nothing is known of the guest.
func unreachable(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return fmt.Errorf("%w: %w", ErrUnreachable, context.Cause(ctx))
	}
	return fmt.Errorf("%w: %w", ErrUnreachable, err)
}

// Close ends the connection, and calls that are under way.
func (c *Client) Close() error {
	err := c.ssh.Close()
	c.calls.Wait()
	if errors.Is(err, net.ErrClosed) {
		return nil // it had ended
	}
	return err
}

// keepAlive ends the connection once the other side doesn't answer any more.
func (c *Client) keepAlive() {
	timer := time.NewTimer(keepAlive)
	defer timer.Stop()
	answered := make(chan struct{})
	for {
		select {
		case <-c.ended:
			return
		case <-timer.C:
		}
		c.calls.Go(func() {
			_, _, _ = c.ssh.SendRequest("keepalive@openssh.com", true, nil) // any answer will do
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
			timer.Reset(keepAlive)
		case <-timer.C:
			_ = c.ssh.Close()
			return
		}
	}
}
