// Package peer implements the private connections between the guests of a deployment.
//
// The caller's agent listens on a loopback address for each target, and forwards each TCP connection over
// one SSH connection to the target's agent. Both agents authenticate with their host keys. They store
// their tables, so the connections do not depend on the requester.
//
// SSH with host keys adds no secret, port, record or expiry. The alternatives do not fit. WireGuard requires UDP and
// TUN, which relays, pods and sandboxes lack. The gateway is down whenever the requester's machine is off. The
// contract's SSH certificates would let one host log in to the guests of another.
package peer

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"reflect"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
)

// repairInterval is how often a caller restores its names and retries its listeners.
const repairInterval = time.Second

// Config describes a guest.
type Config struct {
	HostKey ssh.Signer
	// File stores the table, and Hosts is the path of /etc/hosts.
	File, Hosts string
}

// Network serves a guest's connections, as a caller and as a target.
type Network struct {
	Config
	// ctx ends all goroutines.
	ctx context.Context

	mu           sync.Mutex
	state, saved state
	hostsErr     error
	repairs      *time.Timer
	listeners    map[route]scope
	tunnels      map[string]*tunnel
	grants       map[grant]scope
	// callers has the latest login of each key.
	callers map[string]ssh.Conn
}

// state is the content of Config.File.
type state struct {
	Targets   []guest.Target `json:"targets,omitempty"`
	Grants    []guest.Grant  `json:"grants,omitempty"`
	Suspended bool           `json:"suspended,omitempty"`
}

// scope is the lifetime of an entry of the table. The entry's streams are reset when it ends.
type scope struct {
	ctx context.Context
	end context.CancelFunc
}

func (n *Network) newScope() scope {
	ctx, end := context.WithCancel(n.ctx)
	return scope{ctx, end}
}

// Start serves the stored table until ctx ends. An unreadable table counts as empty.
func Start(ctx context.Context, c Config) *Network {
	n := &Network{
		Config: c, ctx: ctx,
		listeners: map[route]scope{}, tunnels: map[string]*tunnel{}, grants: map[grant]scope{}, callers: map[string]ssh.Conn{},
	}
	data, err := os.ReadFile(c.File)
	if err == nil {
		err = json.Unmarshal(data, &n.saved)
	}
	if err == nil {
		err = n.change(func(s *state) { *s = n.saved })
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		klog.FromContext(ctx).Error(err, "Failed to load the table of connections")
	}
	return n
}

// Apply replaces the table. Streams that both tables allow continue.
func (n *Network) Apply(t guest.Table) error {
	return n.change(func(s *state) {
		*s = state{Targets: t.Targets, Grants: t.Grants, Suspended: s.Suspended && !t.Resume}
	})
}

// Suspend ends all connections, even across a restart, until a table resumes them.
func (n *Network) Suspend() error {
	return n.change(func(s *state) { s.Suspended = true })
}

// change stores the state last, so that a revocation also applies on a full disk.
func (n *Network) change(edit func(*state)) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	edit(&n.state)
	n.syncGrants()
	n.syncTunnels()
	n.repair()
	if reflect.DeepEqual(n.state, n.saved) {
		return nil
	}
	err := atomicfile.WriteJSON(n.File, n.state, 0o600)
	if err == nil {
		n.saved = n.state
	}
	return err
}

// Repair restores the names that another program has removed, and opens the missing listeners.
func (n *Network) Repair() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.state.Targets) > 0 && n.ctx.Err() == nil {
		n.repair()
	}
}

func (n *Network) repair() {
	n.syncListeners()
	n.hostsErr = n.syncHosts()
	if n.repairs != nil {
		n.repairs.Stop()
	}
	n.repairs = time.AfterFunc(repairInterval, n.Repair)
}

// Failures lists the connections that do not work.
func (n *Network) Failures() (failures []guest.Failure) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, target := range n.state.Targets {
		for _, port := range target.Ports {
			if _, open := n.listeners[route{target.Name, port}]; !open {
				failures = append(failures, guest.Failure{Target: target.Name, Cause: guest.BindFailed, Port: port.Local})
			}
		}
		if n.hostsErr != nil {
			failures = append(failures, guest.Failure{Target: target.Name, Cause: guest.HostsFailed})
		}
		if t := n.tunnels[target.Name]; t != nil && t.failing.Load() {
			failures = append(failures, guest.Failure{Target: target.Name, Cause: guest.LoginFailed})
		}
	}
	return failures
}
