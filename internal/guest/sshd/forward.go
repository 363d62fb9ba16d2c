//go:build linux

package sshd

import (
	"io"
	"net"
	"strconv"
	"time"

	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/guest"
)

// These are the messages of RFC 4254, section 7.
type (
	channelAddresses struct { // direct-tcpip and forwarded-tcpip
		Host       string
		Port       uint32
		Originator string
		OriginPort uint32
	}
	listenAddress struct { // tcpip-forward
		Host string
		Port uint32
	}
)

func (a listenAddress) String() string { return net.JoinHostPort(a.Host, strconv.Itoa(int(a.Port))) }

// forward connects a channel to a TCP address that is dialed from the guest.
func (c *connection) forward(channel ssh.NewChannel) {
	var to channelAddresses
	if !c.rights.PortForwarding {
		_ = channel.Reject(ssh.Prohibited, "port forwarding is not allowed for this key")
		return
	}
	if err := ssh.Unmarshal(channel.ExtraData(), &to); err != nil || to.Port > 65535 {
		_ = channel.Reject(ssh.ConnectionFailed, "invalid address")
		return
	}
	var dialer net.Dialer
	if to.Originator == guest.PublicOriginator {
		own, _ := net.InterfaceAddrs() // without them, the source is that of a guest without a network
		dialer.LocalAddr = &net.TCPAddr{IP: publicSource(net.ParseIP(to.Host), own)}
	}
	conn, err := dialer.Dial("tcp", listenAddress{to.Host, to.Port}.String()) // the kernel's connect timeout applies
	connect(channel, conn, err)
}

// publicSource chooses the address from which a public client reaches a service on the loopback interface.
// Redis and initdb trust loopback addresses by default, so it is another address of the guest if there is one.
func publicSource(service net.IP, own []net.Addr) net.IP {
	isIPv4 := service.To4() != nil
	for _, address := range own {
		if n, ok := address.(*net.IPNet); ok && n.IP.IsGlobalUnicast() && (n.IP.To4() != nil) == isIPv4 {
			return n.IP
		}
	}
	if isIPv4 {
		return net.IPv4(127, 0, 0, 2)
	}
	return net.IPv6loopback
}

// connect forwards data between a channel and conn. If err reports that dialing failed, connect
// rejects the channel instead.
func connect(channel ssh.NewChannel, conn net.Conn, err error) {
	if err != nil {
		_ = channel.Reject(ssh.ConnectionFailed, err.Error())
		return
	}
	accepted, requests, err := channel.Accept()
	if err != nil {
		_ = conn.Close()
		return
	}
	join(accepted, requests, conn)
}

// lingerTimeout is how long a service can take to read its remaining input after its output has found the channel closed.
const lingerTimeout = 2 * time.Second

// join copies data in both directions, and propagates EOF separately for each direction.
func join(channel ssh.Channel, requests <-chan *ssh.Request, conn net.Conn) {
	closed := make(chan struct{})
	go func() {
		ssh.DiscardRequests(requests)
		close(closed)
	}()
	sent := make(chan struct{})
	go func() {
		_, _ = io.Copy(channel, conn)
		if err := channel.CloseWrite(); err != nil {
			// The client has left. A service that is blocked in a write would never read the rest of its input.
			_ = conn.SetWriteDeadline(time.Now().Add(lingerTimeout))
		}
		close(sent)
	}()
	_, _ = io.Copy(conn, channel)
	if half, ok := conn.(interface{ CloseWrite() error }); ok {
		_ = half.CloseWrite()
	}
	select {
	case <-sent:
	case <-closed: // an idle peer must not keep the connection open
	}
	_ = conn.Close()
	_ = channel.Close()
	<-sent
}

// firstUnprivilegedPort is the lowest port that users other than root can forward.
const firstUnprivilegedPort = 1024

// listen opens a port whose connections go to the client. As with sshd by default, it listens only on
// the loopback interface.
func (c *connection) listen(payload []byte) (ok bool, answer []byte) {
	var want listenAddress
	if !c.rights.PortForwarding || ssh.Unmarshal(payload, &want) != nil || want.Port > 65535 {
		return false, nil
	}
	if want.Port != 0 && want.Port < firstUnprivilegedPort && c.user.UID != 0 {
		return false, nil
	}
	listener, err := net.Listen("tcp", listenAddress{"127.0.0.1", want.Port}.String()) //nolint:noctx // does not block
	if err != nil {
		c.log.V(1).Info("Failed to forward a port", "err", err)
		return false, nil
	}
	if want.Port == 0 {
		want.Port = uint32(listener.Addr().(*net.TCPAddr).Port)
		answer = ssh.Marshal(struct{ Port uint32 }{want.Port})
	}
	return c.serveListener(want.String(), listener, "forwarded-tcpip", func(conn net.Conn) []byte {
		from := conn.RemoteAddr().(*net.TCPAddr)
		return ssh.Marshal(channelAddresses{Host: want.Host, Port: want.Port, Originator: from.IP.String(), OriginPort: uint32(from.Port)})
	}), answer
}

func (c *connection) unlisten(payload []byte) bool {
	var address listenAddress
	return ssh.Unmarshal(payload, &address) == nil && c.closeListener(address.String())
}

// serveListener accepts connections in the background until the listener is closed. For each
// connection, it opens a channel to the client. If the key is already in use or the client has
// disconnected, serveListener closes the listener and returns false.
func (c *connection) serveListener(key string, listener net.Listener, channelType string, describe func(net.Conn) []byte) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.listeners == nil || c.listeners[key] != nil {
		_ = listener.Close()
		return false
	}
	c.listeners[key] = listener
	c.server.serving.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			c.server.serving.Go(func() {
				channel, requests, err := c.conn.OpenChannel(channelType, describe(conn))
				if err != nil {
					_ = conn.Close()
					return
				}
				join(channel, requests, conn)
			})
		}
	})
	return true
}

func (c *connection) closeListener(key string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	listener := c.listeners[key]
	if listener == nil {
		return false
	}
	delete(c.listeners, key)
	_ = listener.Close()
	return true
}
