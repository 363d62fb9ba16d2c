package vm

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/provider/machine"
	"socialweb.computer/infra-apiserver/internal/provider/machine/network"
)

const (
	// handOverSocket is in the guest's directory, which only the provider's user can reach.
	handOverSocket = "handover.sock"
	// readyFile exists in the state directory once a pooled machine has finished booting.
	readyFile = "ready"
	// agentTimeout is how long the agent may take to confirm a hand-over.
	agentTimeout = 30 * time.Second
)

// Identity is what a pooled machine receives when it is handed over.
type Identity struct {
	// Ports replaces Machine.Ports.
	Ports []machine.Port `json:"ports"`
	// MetaData replaces seed/meta-data.
	MetaData string `json:"metaData"`
}

// handOverReply is the reply to an Identity.
type handOverReply struct {
	Error string `json:"error,omitempty"`
}

// Ready reports whether the pooled machine in a directory has finished booting.
func Ready(dir string) bool { return exists(filepath.Join(dir, machine.StateDir, readyFile)) }

// HandOver assigns an identity to the pooled machine in dir. It returns when the machine accepts
// logins. Repeating the call with the same identity has the same result. Repeating it with another
// identity fails.
func HandOver(ctx context.Context, dir string, identity *Identity) error {
	ctx, cancel := context.WithTimeout(ctx, 2*agentTimeout)
	defer cancel()
	conn, err := atSocket(dir, func(path string) (net.Conn, error) { return new(net.Dialer).DialContext(ctx, "unix", path) })
	if err != nil {
		return fmt.Errorf("hand-over: %w", err)
	}
	defer conn.Close() //nolint:errcheck // the reply has the result
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })()
	var reply handOverReply
	if err = json.NewEncoder(conn).Encode(identity); err == nil {
		err = json.NewDecoder(conn).Decode(&reply)
	}
	switch {
	case err != nil:
		return fmt.Errorf("hand-over: %w", err)
	case reply.Error != "":
		return fmt.Errorf("hand-over: %.200q", reply.Error)
	}
	return nil
}

// atSocket calls the given function with a short path to the socket in dir, because a socket's path
// is limited to 107 bytes.
func atSocket[T any](dir string, use func(path string) (T, error)) (none T, err error) {
	d, err := os.Open(dir)
	if err != nil {
		return none, err
	}
	defer d.Close() //nolint:errcheck // only read
	return use(fmt.Sprintf("/proc/self/fd/%d/%s", d.Fd(), handOverSocket))
}

func listenForHandOver(ctx context.Context, dir string) (net.Listener, error) {
	return atSocket(dir, func(path string) (net.Listener, error) {
		l, err := new(net.ListenConfig).Listen(ctx, "unix", path)
		if err != nil {
			return nil, err
		}
		l.(*net.UnixListener).SetUnlinkOnClose(false) // The path is valid only during this call.
		return l, nil
	})
}

// handOverServer is the side of a hand-over that runs in infra-vm.
type handOverServer struct {
	line  *machine.Line
	wires *network.Network

	ready, confirm sync.Once
	confirmed      chan struct{}

	// identity is the first Identity that was received, and result is the outcome of applying it.
	identity *Identity
	result   error
}

func newHandOverServer(line *machine.Line, wires *network.Network) *handOverServer {
	return &handOverServer{line: line, wires: wires, confirmed: make(chan struct{})}
}

// received handles a message of the agent.
func (h *handOverServer) received(running context.Context, m *guest.HostMessage) {
	if m.Ready {
		h.ready.Do(func() { h.line.Save(running, readyFile, "") })
	}
	if m.HandedOver {
		h.confirm.Do(func() { close(h.confirmed) })
	}
}

// serve handles one connection at a time until QEMU exits.
func (h *handOverServer) serve(running context.Context, l net.Listener) {
	defer context.AfterFunc(running, func() { _ = l.Close() })()
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		_ = conn.SetDeadline(time.Now().Add(2 * agentTimeout)) // it fails only if the connection is closed
		identity := &Identity{}
		if json.NewDecoder(conn).Decode(identity) == nil {
			var reply handOverReply
			if err := h.accept(running, identity); err != nil {
				reply.Error = err.Error()
			}
			_ = json.NewEncoder(conn).Encode(reply) //nolint:errchkjson // a provider that has crashed repeats the request
		}
		_ = conn.Close()
	}
}

func (h *handOverServer) accept(running context.Context, identity *Identity) error {
	if h.identity == nil {
		h.identity, h.result = identity, h.apply(running, identity)
	}
	if h.identity.MetaData != identity.MetaData || !slices.Equal(h.identity.Ports, identity.Ports) {
		return errors.New("the machine has already received another identity")
	}
	return h.result
}

// apply sends the meta-data to the agent, and opens the ports once the agent has confirmed the
// meta-data.
func (h *handOverServer) apply(running context.Context, identity *Identity) error {
	h.line.Send(guest.HostMessage{MetaData: identity.MetaData})
	select {
	case <-h.confirmed:
	case <-running.Done():
		return errors.New("the machine has stopped")
	case <-time.After(agentTimeout):
		return fmt.Errorf("the agent did not reply within %s", agentTimeout)
	}
	listeners, err := machine.Listen(running, identity.Ports)
	if err != nil {
		return err
	}
	for l, port := range listeners {
		h.wires.Forward(l, port)
	}
	return nil
}
