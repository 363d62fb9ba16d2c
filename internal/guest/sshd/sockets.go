//go:build linux

package sshd

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/crypto/ssh"
)

// These are the messages for Unix sockets, from OpenSSH's PROTOCOL file.
type (
	directSocket struct {
		Path, Reserved string
		ReservedPort   uint32
	}
	forwardedSocket struct{ Path, Reserved string }
)

// agentKey is the key of the forwarded SSH agent in connection.listeners.
const agentKey = "agent"

func socketKey(path string) string { return "unix " + path }

// forwardSocket connects a channel to a Unix socket, with the user's permissions.
func (c *connection) forwardSocket(channel ssh.NewChannel) {
	var to directSocket
	if !c.rights.PortForwarding {
		_ = channel.Reject(ssh.Prohibited, "socket forwarding is not allowed for this key")
		return
	}
	if err := ssh.Unmarshal(channel.ExtraData(), &to); err != nil {
		_ = channel.Reject(ssh.ConnectionFailed, "invalid address")
		return
	}
	var conn net.Conn
	err := c.user.As(func() (err error) {
		conn, err = net.Dial("unix", filePath(to.Path)) //nolint:noctx // it does not block
		return err
	})
	connect(channel, conn, err)
}

// filePath rewrites a path so that Go cannot interpret it as the name of an abstract socket.
func filePath(path string) string {
	if strings.HasPrefix(path, "@") {
		return "./" + path
	}
	return path
}

// listenOnSocket creates a Unix socket whose connections go to the client.
func (c *connection) listenOnSocket(payload []byte) bool {
	var path textRequest
	if !c.rights.PortForwarding || ssh.Unmarshal(payload, &path) != nil {
		return false
	}
	listener, err := c.createSocket(filePath(path.Text))
	if err != nil {
		c.log.V(1).Info("Failed to forward a socket", "err", err)
		return false
	}
	return c.serveListener(socketKey(path.Text), listener, "forwarded-streamlocal@openssh.com", func(net.Conn) []byte {
		return ssh.Marshal(forwardedSocket{Path: path.Text})
	})
}

func (c *connection) unlistenOnSocket(payload []byte) bool {
	var path textRequest
	return ssh.Unmarshal(payload, &path) == nil && c.closeListener(socketKey(path.Text))
}

// socketListener is a listener that removes its files when it is closed. It does so with the user's
// permissions, because the user controls the paths.
type socketListener struct {
	*net.UnixListener
	connection *connection
	files      []string
}

// Close implements net.Listener.
func (l *socketListener) Close() error {
	return errors.Join(l.UnixListener.Close(), l.connection.user.As(func() error {
		var errs []error
		for _, file := range l.files {
			errs = append(errs, os.Remove(file))
		}
		return errors.Join(errs...)
	}))
}

// createSocket listens on a socket that only the user can open.
func (c *connection) createSocket(path string) (*socketListener, error) {
	l := &socketListener{connection: c, files: []string{path}}
	return l, c.user.As(func() (err error) {
		if l.UnixListener, err = net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"}); err != nil {
			return err
		}
		if err := os.Chmod(path, 0o600); err != nil {
			return errors.Join(err, l.UnixListener.Close())
		}
		l.SetUnlinkOnClose(false)
		return nil
	})
}

// forwardAgent makes the client's SSH agent available to the sessions of the connection.
func (c *connection) forwardAgent() error {
	if !c.rights.AgentForwarding {
		return errors.New("agent forwarding is not allowed for this key")
	}
	c.forwardingAgent.Lock()
	defer c.forwardingAgent.Unlock()
	if c.agentSocket() != "" {
		return nil
	}
	var dir string
	if err := c.user.As(func() (err error) { dir, err = os.MkdirTemp("/tmp", "ssh-"); return err }); err != nil {
		return err
	}
	listener, err := c.createSocket(filepath.Join(dir, "agent"))
	if err != nil {
		return errors.Join(err, c.user.As(func() error { return os.Remove(dir) }))
	}
	listener.files = append(listener.files, dir)
	if !c.serveListener(agentKey, listener, "auth-agent@openssh.com", func(net.Conn) []byte { return nil }) {
		return net.ErrClosed
	}
	return nil
}

// agentSocket returns the path of the forwarded SSH agent, or "" if there is none.
func (c *connection) agentSocket() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l := c.listeners[agentKey]; l != nil {
		return l.Addr().String()
	}
	return ""
}
