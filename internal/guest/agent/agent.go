//go:build linux

// Package agent runs inside a guest for its whole lifetime. It serves logins, applies the requester's
// configuration and shuts the guest down.
package agent

import (
	"context"
	"crypto/rand"
	"fmt"
	"math"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/crypto/ssh"
	"golang.org/x/sys/unix"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/account"
	"socialweb.computer/infra-apiserver/internal/guest/authorized"
	"socialweb.computer/infra-apiserver/internal/guest/cloudinit"
	"socialweb.computer/infra-apiserver/internal/guest/control"
	"socialweb.computer/infra-apiserver/internal/guest/firewall"
	"socialweb.computer/infra-apiserver/internal/guest/freeze"
	"socialweb.computer/infra-apiserver/internal/guest/logfile"
	"socialweb.computer/infra-apiserver/internal/guest/openssh"
	"socialweb.computer/infra-apiserver/internal/guest/peer"
	"socialweb.computer/infra-apiserver/internal/guest/process"
	"socialweb.computer/infra-apiserver/internal/guest/redact"
	"socialweb.computer/infra-apiserver/internal/guest/selinux"
	"socialweb.computer/infra-apiserver/internal/guest/sshd"
)

// Config configures an agent.
type Config struct {
	Seed   *Seed
	State  string // the state directory
	Listen string // the address on which to serve SSH
	// System is true if the agent runs as a service of a complete operating system. In that case,
	// the agent uses the system's cloud-init and OpenSSH, if they are installed, and keeps its own
	// port open in the firewall.
	System bool
	// Machine is true in a guest of the provider qemu or container.
	Machine bool
	// Confinement decides what the guest's reports contain.
	Confinement Confinement
	// Notify sends a message to a provider that cannot read the state directory. It is nil for
	// other providers.
	Notify func(guest.HostMessage)
	// MetaData delivers the new meta-data that the host sends when it hands a pooled guest over to
	// a tenant. A pooled guest is booted in advance, before anyone rents it.
	MetaData <-chan string
}

// Agent manages one guest from inside.
type Agent struct {
	Config
	processes *process.Table
	server    *sshd.Server
	openSSH   *openssh.Server
	peers     *peer.Network
	log       klog.Logger
	setups    sync.WaitGroup
	booted    atomic.Bool // true once cloud-init's run at boot is known to have finished

	mu        sync.Mutex    // guards the fields below and Seed.PublicKeys
	instance  *instance     // nil until the guest is configured
	output    *logfile.Log  // the instance's log
	changed   chan struct{} // closed and replaced whenever the instance changes
	running   context.CancelCauseFunc
	callers   callers
	warmUpKey string            // lets root log in during the warm-up of a pooled guest
	planned   *time.Timer       // the timer of a scheduled shutdown
	end       chan ShutdownKind // buffers one shutdown request

	redacted    *redact.Writer // masks the Secrets in output
	revision    string         // see guest.Settings
	removedKeys []string       // see removeCopiedKeys

	secretChanges  int  // counts the changes that have made the Secrets' hook due
	watchesSecrets bool // see watchSecretAccess
}

// ShutdownKind is how a guest ended.
type ShutdownKind int

// These are the kinds of shutdown.
const (
	Stopped    ShutdownKind = iota // stopped from outside, and can be started again
	Rebooted                       // rebooted from inside
	PoweredOff                     // powered off from inside, and does not restart by itself
)

// Run serves the guest until the guest shuts itself down or ctx is canceled.
func Run(ctx context.Context, config Config) (ShutdownKind, error) {
	a := &Agent{Config: config, processes: process.NewTable(), log: klog.FromContext(ctx), changed: make(chan struct{}), end: make(chan ShutdownKind, 1)}
	resetInherited()
	if err := os.MkdirAll(a.State, 0o700); err != nil {
		return Stopped, err
	}
	key, err := hostKey(a.State, a.Seed.hostKey)
	if err != nil {
		return Stopped, err
	}
	if a.Notify == nil {
		a.Notify = func(guest.HostMessage) {}
	}
	a.Notify(guest.HostMessage{HostKey: strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key.PublicKey())))})
	background, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	reports := a.beginReports()
	go reports.Run(background)
	go a.processes.Run(background)
	go a.watchPowerOffSignals(background)
	if err := linkCommands(); err != nil {
		return Stopped, err
	}
	commands, err := control.Listen(control.Socket)
	if err != nil {
		return Stopped, fmt.Errorf("commands: %w", err)
	}
	defer commands.Close() //nolint:errcheck // closing only removes a socket in /run
	a.revision = rand.Text()
	a.peers = peer.Start(background, peer.Config{HostKey: key, File: filepath.Join(a.State, "connections.json"), Hosts: "/etc/hosts"})
	if a.System {
		a.exemptFromNeedrestart()
	}
	if err := a.resume(background); err != nil {
		return Stopped, err
	}
	go control.Serve(background, commands, a.handle)
	go a.runSecretHooks(background)

	listener, err := net.Listen("tcp", a.Listen) //nolint:noctx // does not block
	if err != nil {
		return Stopped, err
	}
	port := listener.Addr().(*net.TCPAddr).Port
	a.openSSH = &openssh.Server{
		HostKeyFile: filepath.Join(a.State, guest.HostKeyFile), RootKeys: a.rootKeys, Authorities: a.authorities, Processes: a.processes,
	}
	if a.System {
		go firewall.KeepOpen(background, a.processes, port)
		a.openSSH.DefaultUser = cloudinit.DefaultUser()
	}
	a.server = sshd.New(sshd.Config{
		Keys: func(user *account.Account, client net.Addr) []authorized.Line {
			return a.keys(background, user, client)
		},
		HostKey: key, Processes: a.processes, Path: guest.Path, SFTP: sftpCommand, Maintenance: Maintenance, Peers: a.peers, Report: reports.Report,
		Delegate: func(ctx context.Context, conn *net.TCPConn) bool {
			// In maintenance and in a fenced guest, sshd and PAM may lack the file systems and services that they require.
			return Maintenance() == "" && !freeze.Fenced() && a.usesOpenSSH() && !selinux.Enforcing() && a.openSSH.Serve(ctx, conn)
		},
	})
	failed := make(chan error, 1)
	go func() { failed <- a.server.Serve(background, listener) }()
	a.log.Info("Serving ssh", "address", listener.Addr().String())
	if a.Seed.Pooled {
		go a.awaitHandOver(background, port, key.PublicKey())
	}

	how := Stopped
	select {
	case err := <-failed:
		return Stopped, err
	case <-ctx.Done():
	case how = <-a.end:
	}
	reports.End() // A shutdown that times out is no crash.
	return how, a.shutDown(ctx, how)
}

// resetInherited resets the umask, open files and ignored signals that the agent inherited from its
// parent, so that the guest's processes do not inherit them.
func resetInherited() {
	syscall.Umask(0o022)
	_ = unix.CloseRange(3, math.MaxUint32, unix.CLOSE_RANGE_CLOEXEC) // it requires Linux 5.11
	for _, s := range []os.Signal{syscall.SIGHUP, syscall.SIGINT} {
		if signal.Ignored(s) { // children inherit an ignored signal, but not a handled one
			signal.Notify(make(chan os.Signal, 1), s)
		}
	}
}
