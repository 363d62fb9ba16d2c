package sshd

import (
	"io"
	"net"
	"strconv"
	"sync"

	"golang.org/x/crypto/ssh"
)

// The messages of RFC 4254, section 7.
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

// forward connects a channel with a port that is reached from here.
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
	conn, err := net.Dial("tcp", listenAddress{to.Host, to.Port}.String()) //nolint:noctx // it has a bound of the system's
	if err != nil {
		_ = channel.Reject(ssh.ConnectionFailed, err.Error())
		return
	}
	accepted, requests, err := channel.Accept()
	if err != nil {
		_ = conn.Close()
		return
	}
	go ssh.DiscardRequests(requests)
	join(accepted, conn.(*net.TCPConn))
}

// join copies both ways. Each side is told when the other has said everything.
func join(channel ssh.Channel, conn *net.TCPConn) {
	var ways sync.WaitGroup
	ways.Go(func() {
		_, _ = io.Copy(conn, channel)
		_ = conn.CloseWrite()
	})
	ways.Go(func() {
		_, _ = io.Copy(channel, conn)
		_ = channel.CloseWrite()
	})
	ways.Wait()
	_ = conn.Close()
	_ = channel.Close()
}

// remoteForward is a port of the guest whose connections go to the client.
type remoteForward struct {
	net.Listener
	address listenAddress // as the client knows it
}

// listen opens one. As with sshd by default, it is one of loopback whatever was asked for.
func (c *connection) listen(payload []byte) (ok bool, answer []byte) {
	var want listenAddress
	if !c.rights.PortForwarding || ssh.Unmarshal(payload, &want) != nil || want.Port > 65535 {
		return false, nil
	}
	listener, err := net.Listen("tcp", listenAddress{"localhost", want.Port}.String()) //nolint:noctx // at once
	if err != nil {
		c.log.V(1).Info("Failed to forward a port", "err", err)
		return false, nil
	}
	if want.Port == 0 {
		want.Port = uint32(listener.Addr().(*net.TCPAddr).Port)
		answer = ssh.Marshal(struct{ Port uint32 }{want.Port})
	}
	f := &remoteForward{Listener: listener, address: want}
	c.mu.Lock()
	if c.listeners == nil {
		c.listeners = map[string]*remoteForward{}
	}
	c.listeners[want.String()] = f
	c.mu.Unlock()
	c.server.serving.Go(func() { c.accept(f) })
	return true, answer
}

func (c *connection) unlisten(payload []byte) bool {
	var address listenAddress
	if ssh.Unmarshal(payload, &address) != nil {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	f := c.listeners[address.String()]
	if f == nil {
		return false
	}
	delete(c.listeners, address.String())
	_ = f.Close()
	return true
}

// accept brings each who connects to the client, until the listener is closed.
func (c *connection) accept(f *remoteForward) {
	for {
		conn, err := f.Accept()
		if err != nil {
			return
		}
		from := conn.RemoteAddr().(*net.TCPAddr)
		c.server.serving.Go(func() {
			channel, requests, err := c.conn.OpenChannel("forwarded-tcpip", ssh.Marshal(channelAddresses{
				Host: f.address.Host, Port: f.address.Port, Originator: from.IP.String(), OriginPort: uint32(from.Port),
			}))
			if err != nil {
				_ = conn.Close()
				return
			}
			go ssh.DiscardRequests(requests)
			join(channel, conn.(*net.TCPConn))
		})
	}
}
