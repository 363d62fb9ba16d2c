package peer

import (
	"context"
	"net"
	"strconv"

	"golang.org/x/crypto/ssh"
)

// maxStreams limits the streams of one caller. Each can hold 2 MiB that the service has not read.
const maxStreams = 128

// grant is a guest.Grant with the key in SSH's wire format.
type grant struct {
	key  string
	port uint32
}

func (n *Network) syncGrants() {
	wanted := map[grant]bool{}
	for _, g := range n.state.Grants {
		if key, _, _, _, err := ssh.ParseAuthorizedKey([]byte(g.HostKey)); err == nil && !n.state.Suspended {
			wanted[grant{string(key.Marshal()), uint32(g.Port)}] = true
		}
	}
	for g, granted := range n.grants {
		if !wanted[g] {
			granted.end()
			delete(n.grants, g)
		}
	}
	for g := range wanted {
		if _, ok := n.grants[g]; !ok {
			n.grants[g] = n.newScope()
		}
	}
	for key, conn := range n.callers {
		if !n.hasGrant(key) {
			_ = conn.Close()
			delete(n.callers, key)
		}
	}
}

func (n *Network) hasGrant(key string) bool {
	for g := range n.grants {
		if g.key == key {
			return true
		}
	}
	return false
}

// Admits reports whether a key has a grant.
func (n *Network) Admits(key ssh.PublicKey) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.hasGrant(string(key.Marshal()))
}

// register ends a caller's earlier login, so that its limits cannot be multiplied.
func (n *Network) register(key string, conn ssh.Conn) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.hasGrant(key) { // it was revoked during the login
		_ = conn.Close()
		return
	}
	if earlier := n.callers[key]; earlier != nil {
		_ = earlier.Close()
	}
	n.callers[key] = conn
}

// Serve serves the channels of a caller that has authenticated with a key, until the connection ends.
func (n *Network) Serve(key ssh.PublicKey, conn ssh.Conn, channels <-chan ssh.NewChannel) {
	ctx, cancel := context.WithCancel(n.ctx)
	defer cancel()
	caller, slots := string(key.Marshal()), make(chan struct{}, maxStreams)
	n.register(caller, conn)
	for channel := range channels {
		select {
		case slots <- struct{}{}:
			go func() {
				n.answer(ctx, caller, channel)
				<-slots
			}()
		default:
			_ = channel.Reject(ssh.ResourceShortage, "too many connections")
		}
	}
}

func (n *Network) answer(ctx context.Context, key string, offered ssh.NewChannel) {
	var request openRequest
	valid := offered.ChannelType() == channelType && ssh.Unmarshal(offered.ExtraData(), &request) == nil
	n.mu.Lock()
	granted, ok := n.grants[grant{key, request.Port}]
	n.mu.Unlock()
	if !valid || !ok {
		_ = offered.Reject(ssh.Prohibited, "a peer can open only its listed ports")
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(granted.ctx, cancel)()
	conn, err := dialLoopback(ctx, request.Port)
	if err != nil {
		_ = offered.Reject(ssh.ConnectionFailed, "the port is closed")
		return
	}
	resetWith(ctx, conn)
	if channel, requests, err := offered.Accept(); err == nil {
		join(ctx, channel, requests, conn)
	}
}

func dialLoopback(ctx context.Context, port uint32) (_ *net.TCPConn, err error) {
	for _, host := range []string{"127.0.0.1", "::1"} {
		var conn net.Conn
		if conn, err = new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(host, strconv.Itoa(int(port)))); err == nil {
			return conn.(*net.TCPConn), nil
		}
	}
	return nil, err
}
