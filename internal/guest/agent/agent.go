// Package agent runs inside a guest for its whole lifetime. It serves logins, applies the requester's
// configuration and shuts the guest down.
package agent

import (
	"context"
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
	"socialweb.computer/infra-apiserver/internal/guest/logfile"
	"socialweb.computer/infra-apiserver/internal/guest/openssh"
	"socialweb.computer/infra-apiserver/internal/guest/process"
	"socialweb.computer/infra-apiserver/internal/guest/selinux"
	"socialweb.computer/infra-apiserver/internal/guest/sshd"
)

// Config says where an agent finds and keeps things.
type Config struct {
	Seed   *Seed
	State  string // directory
	Listen string // where ssh is served
	// System is true if the agent is a service of a complete system. It then uses the system's
	// cloud-init and OpenSSH, if they are installed, and keeps its port open in the firewall.
	System bool
	// Notify the provider, where it can't see the state; nil: it can.
	Notify func(guest.HostMessage)
	// MetaData delivers the meta-data with which the host hands a pooled guest over.
	MetaData <-chan string
}

// Agent is the one of a guest.
type Agent struct {
	Config
	processes *process.Table
	server    *sshd.Server
	openSSH   *openssh.Server
	log       klog.Logger
	setups    sync.WaitGroup
	booted    atomic.Bool // true once cloud-init's run at boot is known to have finished

	mu        sync.Mutex    // guards the fields below and Seed.PublicKeys
	instance  *instance     // nil: nobody has configured the guest
	output    *logfile.Log  // of the instance
	changed   chan struct{} // closed and made anew with each change of the instance
	running   context.CancelCauseFunc
	callers   callers
	warmUpKey string            // admits root during the warm-up of a pooled guest
	planned   *time.Timer       // an end in some minutes
	end       chan ShutdownKind // takes one
}

// ShutdownKind is how a guest ended.
type ShutdownKind int

// The ways.
const (
	Stopped    ShutdownKind = iota // from outside: it comes back
	Rebooted                       // from inside, to come back
	PoweredOff                     // from inside, for good
)

// Run serves the guest until it ends: by itself, or by ctx.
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
	go a.processes.Run(background)
	go a.hearPowerOff(background)
	if err := linkCommands(); err != nil {
		return Stopped, err
	}
	commands, err := control.Listen(control.Socket)
	if err != nil {
		return Stopped, fmt.Errorf("commands: %w", err)
	}
	defer commands.Close() //nolint:errcheck // it is a name in /run
	if err := a.resume(background); err != nil {
		return Stopped, err
	}
	go control.Serve(background, commands, a.handle)

	listener, err := net.Listen("tcp", a.Listen) //nolint:noctx // at once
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
		HostKey: key, Processes: a.processes, Path: guest.Path, SFTP: sftpCommand, Maintenance: Maintenance,
		Delegate: func(ctx context.Context, conn *net.TCPConn) bool {
			// In maintenance, sshd and PAM may lack the file systems and services that they require.
			return Maintenance() == "" && a.usesOpenSSH() && !selinux.Enforcing() && a.openSSH.Serve(ctx, conn)
		},
	})
	failed := make(chan error, 1)
	go func() { failed <- a.server.Serve(background, listener) }()
	a.log.Info("Serving ssh", "address", listener.Addr().String())
	if a.Seed.Pooled {
		go a.awaitHandOver(background, port, key.PublicKey())
	}

	select {
	case err := <-failed:
		return Stopped, err
	case <-ctx.Done():
		return Stopped, a.leave(ctx, Stopped)
	case how := <-a.end:
		return how, a.leave(ctx, how)
	}
}

// resetInherited keeps the settings of whoever started the agent away from the guest's processes.
func resetInherited() {
	syscall.Umask(0o022)
	_ = unix.CloseRange(3, math.MaxUint32, unix.CLOSE_RANGE_CLOEXEC) // it requires Linux 5.11
	for _, s := range []os.Signal{syscall.SIGHUP, syscall.SIGINT} {
		if signal.Ignored(s) { // children inherit an ignored signal, but not a handled one
			signal.Notify(make(chan os.Signal, 1), s)
		}
	}
}
