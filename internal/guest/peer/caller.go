package peer

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/util/sleep"
)

const (
	// patience is how long a new connection waits for its target, and how long logins fail before they are reported.
	patience                     = 30 * time.Second
	retryInterval, maxLoginDelay = 100 * time.Millisecond, 2 * time.Second
	loginTimeout                 = 20 * time.Second
)

// route identifies a listener.
type route struct {
	target string
	guest.Forward
}

// tunnel keeps a login to one guest.
type tunnel struct {
	scope
	endpoint string
	hostKeys []string
	// login is nil while there is none.
	login   atomic.Pointer[client.Client]
	failing atomic.Bool
}

func (n *Network) syncTunnels() {
	wanted := map[string]guest.Target{}
	for _, target := range n.state.Targets {
		if target.Endpoint != "" && !n.state.Suspended {
			wanted[target.Name] = target
		}
	}
	for name, t := range n.tunnels {
		if t.endpoint != wanted[name].Endpoint || !slices.Equal(t.hostKeys, wanted[name].HostKeys) {
			t.end()
			delete(n.tunnels, name)
		}
	}
	for name, target := range wanted {
		if n.tunnels[name] == nil {
			n.tunnels[name] = &tunnel{scope: n.newScope(), endpoint: target.Endpoint, hostKeys: target.HostKeys}
			go n.tunnels[name].run(n.HostKey)
		}
	}
}

func (t *tunnel) run(key ssh.Signer) {
	lost := time.Now()
	pause := func() error {
		delay := max(time.Since(lost)/4, retryInterval)
		return sleep.For(t.ctx, min(delay, maxLoginDelay))
	}
	for ended := t.ctx.Err(); ended == nil; ended = pause() {
		ctx, cancel := context.WithTimeout(t.ctx, loginTimeout)
		login, err := client.Dial(ctx, client.Config{Endpoint: t.endpoint, User: guest.PeerUser, HostKeys: t.hostKeys, Signer: key})
		cancel()
		t.failing.Store(err != nil && time.Since(lost) > patience)
		if err != nil {
			continue
		}
		t.login.Store(login)
		select {
		case <-login.Done():
		case <-t.ctx.Done():
		}
		t.login.Store(nil)
		_ = login.Close() // this resets the streams
		lost = time.Now()
	}
}

func (n *Network) syncListeners() {
	wanted := map[route]bool{}
	for _, target := range n.state.Targets {
		for _, port := range target.Ports {
			wanted[route{target.Name, port}] = true
		}
	}
	for r, listening := range n.listeners {
		if !wanted[r] {
			listening.end()
			delete(n.listeners, r)
		}
	}
	for r := range wanted {
		if _, open := n.listeners[r]; open {
			continue
		}
		listener, err := net.ListenTCP("tcp", net.TCPAddrFromAddrPort(netip.AddrPortFrom(n.Address(r.target), uint16(r.Local))))
		if err != nil {
			continue // Failures reports it
		}
		s := n.newScope()
		context.AfterFunc(s.ctx, func() { _ = listener.Close() })
		n.listeners[r] = scope{s.ctx, func() {
			s.end()
			_ = listener.Close() // the next table may need the port at once
		}}
		go n.accept(s.ctx, r, listener)
	}
}

func (n *Network) accept(ctx context.Context, r route, listener *net.TCPListener) {
	for {
		switch conn, err := listener.AcceptTCP(); {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil: // too many open files
			_ = sleep.For(ctx, retryInterval) // The loop checks the context.
		default:
			go n.call(ctx, r, conn)
		}
	}
}

// call forwards a program's connection as soon as the target accepts it.
func (n *Network) call(ctx context.Context, r route, conn *net.TCPConn) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	resetWith(ctx, conn)
	waiting := time.AfterFunc(patience, cancel)
	defer waiting.Stop()
	for ended := ctx.Err(); ended == nil; ended = sleep.For(ctx, retryInterval) {
		login := n.loginTo(r.target)
		if login == nil {
			continue
		}
		channel, requests, err := login.OpenChannel(channelType, ssh.Marshal(openRequest{Port: uint32(r.Remote)}))
		if err == nil {
			waiting.Stop()
			join(ctx, channel, requests, conn)
			return
		}
	}
}

func (n *Network) loginTo(target string) *client.Client {
	n.mu.Lock()
	defer n.mu.Unlock()
	if t := n.tunnels[target]; t != nil {
		return t.login.Load()
	}
	return nil
}
