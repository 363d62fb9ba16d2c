package relay

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strconv"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/util/printable"
)

// timeout limits connecting to the relay and each request to it.
const timeout = 15 * time.Second

// Server identifies an account on a relay.
type Server struct {
	User, Host string
	Port       int
}

// ParseServer parses USER@HOST or USER@HOST:PORT. The error starts with the invalid value.
func ParseServer(text string) (Server, error) {
	u, err := url.Parse("ssh://" + strings.TrimPrefix(text, "ssh://"))
	if err == nil {
		if _, hasPassword := u.User.Password(); hasPassword {
			return Server{}, fmt.Errorf("%q: must not contain a password: the relay must accept a key", strings.TrimPrefix(u.Redacted(), "ssh://"))
		}
		s := Server{User: u.User.Username(), Host: u.Hostname(), Port: 22}
		if u.Port() != "" {
			s.Port, _ = strconv.Atoi(u.Port()) // zero is rejected below
		}
		if s.User != "" && s.Host != "" && s.Port > 0 && s.Port < 65536 && u.Path+u.RawQuery+u.Fragment == "" {
			return s, nil
		}
	}
	return Server{}, fmt.Errorf("%q: use the form USER@HOST or USER@HOST:PORT", text)
}

func (s Server) address(port int) string { return net.JoinHostPort(s.Host, strconv.Itoa(port)) }

// ParseKey parses a private key in one of OpenSSH's file formats.
func ParseKey(data []byte) (ssh.Signer, error) {
	key, err := ssh.ParsePrivateKey(bytes.TrimPrefix(data, []byte("\ufeff")))
	if _, encrypted := errors.AsType[*ssh.PassphraseMissingError](err); encrypted {
		return nil, errors.New(`the key has a passphrase, which a service cannot enter: create a separate key with ssh-keygen -N ""`)
	}
	if err != nil {
		return nil, errors.New("not an SSH private key: specify the file without the .pub extension")
	}
	return key, nil
}

// Config describes a relay and the ports to use on it.
type Config struct {
	Server Server
	// Key logs in to the relay.
	Key ssh.Signer
	// HostKey is the relay's pinned key. Check accepts any key if it is nil.
	HostKey ssh.PublicKey
	// FirstPort and LastPort limit the ports that are used to test the relay.
	FirstPort, LastPort int
	// Target returns the local address for a forwarded port. The default is the same port at 127.0.0.1.
	Target func(port int) string
}

// connect logs in to the relay, and returns the host key that it presented.
func (c *Config) connect(ctx context.Context) (*ssh.Client, ssh.PublicKey, error) {
	address := c.Server.address(c.Server.Port)
	conn, err := (&net.Dialer{Timeout: timeout}).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, nil, fmt.Errorf("cannot connect to the relay: check its address and that sshd is running (%w)", err)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	var presented ssh.PublicKey
	config := &ssh.ClientConfig{User: c.Server.User, Auth: []ssh.AuthMethod{ssh.PublicKeys(c.Key)}}
	config.HostKeyCallback = func(host string, remote net.Addr, key ssh.PublicKey) error {
		if presented = key; c.HostKey == nil {
			return nil
		}
		return ssh.FixedHostKey(c.HostKey)(host, remote, key)
	}
	config.HostKeyAlgorithms = hostKeyAlgorithms(c.HostKey)
	sshConn, channels, requests, err := ssh.NewClientConn(conn, address, config)
	switch {
	case err == nil:
		return ssh.NewClient(sshConn, channels, requests), presented, nil
	case presented != nil && c.HostKey != nil && !bytes.Equal(presented.Marshal(), c.HostKey.Marshal()):
		return nil, nil, fmt.Errorf("the relay %s has the host key %s instead of the pinned one: if you have reinstalled it, set offer.relay.hostKey to its new key",
			address, ssh.FingerprintSHA256(presented))
	case strings.Contains(err.Error(), "unable to authenticate"):
		return nil, nil, fmt.Errorf("the relay %s refused the key for user %q: check the log of its sshd, and that the user's authorized_keys contains: restrict,port-forwarding %s",
			address, c.Server.User, bytes.TrimSpace(ssh.MarshalAuthorizedKey(c.Key.PublicKey())))
	}
	return nil, nil, fmt.Errorf("cannot log in to the relay %s: check that it is an SSH server (%s)", address, printable.Truncate(printable.Line(err.Error()), 300))
}

// hostKeyAlgorithms makes a relay with several host keys present the pinned one.
func hostKeyAlgorithms(pinned ssh.PublicKey) []string {
	rsa := []string{ssh.KeyAlgoRSASHA512, ssh.KeyAlgoRSASHA256}
	switch {
	case pinned == nil:
		return append([]string{ssh.KeyAlgoED25519, ssh.KeyAlgoECDSA256, ssh.KeyAlgoECDSA384, ssh.KeyAlgoECDSA521}, rsa...)
	case pinned.Type() == ssh.KeyAlgoRSA:
		return rsa
	}
	return []string{pinned.Type()}
}
