//go:build linux

package sshd

import (
	"encoding/json"
	"net"
	"sync"

	"golang.org/x/crypto/ssh"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/account"
	"socialweb.computer/infra-apiserver/internal/guest/authorized"
)

// connection is an authenticated client connection.
type connection struct {
	server *Server
	conn   *ssh.ServerConn
	user   *account.Account
	rights *authorized.Permissions
	log    klog.Logger

	forwardingAgent sync.Mutex

	mu        sync.Mutex
	listeners map[string]net.Listener // keyed by the address as the client named it; nil after close
}

// open handles a client's request to open a channel.
func (c *connection) open(channel ssh.NewChannel) {
	switch channel.ChannelType() {
	case "session":
		accepted, requests, err := channel.Accept()
		if err != nil {
			return
		}
		s := &session{connection: c, channel: accepted}
		c.server.serving.Go(func() { s.serve(requests) })
	case "direct-tcpip":
		c.server.serving.Go(func() { c.forward(channel) })
	case "direct-streamlocal@openssh.com":
		c.server.serving.Go(func() { c.forwardSocket(channel) })
	default:
		_ = channel.Reject(ssh.UnknownChannelType, "unsupported channel type")
	}
}

// global handles global requests, which belong to no channel. It also replies to unknown requests,
// because clients send them as keepalives.
func (c *connection) global(requests <-chan *ssh.Request) {
	for request := range requests {
		var ok bool
		var answer []byte
		switch request.Type {
		case "tcpip-forward":
			ok, answer = c.listen(request.Payload)
		case "cancel-tcpip-forward":
			ok = c.unlisten(request.Payload)
		case "streamlocal-forward@openssh.com":
			ok = c.listenOnSocket(request.Payload)
		case "cancel-streamlocal-forward@openssh.com":
			ok = c.unlistenOnSocket(request.Payload)
		case guest.ReportRequest:
			ok, answer = c.report()
		}
		if request.WantReply {
			_ = request.Reply(ok, answer)
		}
	}
}

func (c *connection) report() (ok bool, answer []byte) {
	if c.server.Report == nil {
		return false, nil
	}
	answer, err := json.Marshal(c.server.Report())
	return err == nil, answer
}

// close closes the connection's forwarding listeners.
func (c *connection) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, l := range c.listeners {
		_ = l.Close()
	}
	c.listeners = nil
}
