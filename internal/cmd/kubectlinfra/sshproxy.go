package kubectlinfra

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/client/guestaccess"
	"socialweb.computer/infra-apiserver/internal/client/remote"
	"socialweb.computer/infra-apiserver/internal/util/printable"
)

// guestSocket lets OpenSSH reach one guest through the command's login to the server. It is a Unix socket in a private
// directory, so other users cannot connect to it. Windows has such sockets too, but no ControlMaster that
// could share the login.
type guestSocket struct {
	// setting is the ProxyCommand that connects to the socket.
	setting string
	close   func()
	// failure is why the last connection has not reached the guest, or nil.
	failure atomic.Pointer[error]
}

// listenForGuest serves the socket until it is closed, even if ctx ends earlier.
func listenForGuest(ctx context.Context, dir string, a *guestaccess.SSHAccess) (*guestSocket, error) {
	path := filepath.Join(dir, "s") // The whole path is limited to about 100 bytes.
	setting, err := proxySetting(path)
	if err != nil {
		return nil, err
	}
	listener, err := new(net.ListenConfig).Listen(ctx, "unix", path)
	if err != nil {
		return nil, fmt.Errorf("%w: set TMPDIR to a directory with a short path on a local disk", err)
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var serving sync.WaitGroup
	s := &guestSocket{setting: setting, close: func() {
		cancel()
		_ = listener.Close() // The caller removes the directory.
		serving.Wait()
	}}
	serving.Go(func() {
		for {
			local, err := listener.Accept()
			if err != nil {
				return
			}
			serving.Go(func() { s.forward(ctx, local, a) })
		}
	})
	return s, nil
}

func (s *guestSocket) forward(ctx context.Context, local net.Conn, a *guestaccess.SSHAccess) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = local.Close() })
	if guest, err := a.Dial(ctx, "tcp", a.Endpoint()); err != nil {
		s.failure.Store(&err)
	} else {
		remote.Join(ctx, guest, local, local)
	}
}

// proxySetting returns the setting that makes OpenSSH connect through the command ssh-proxy.
func proxySetting(args ...string) (string, error) {
	plugin, err := pluginPath()
	words := append([]string{plugin, "ssh-proxy"}, args...)
	for i, word := range words {
		if words[i] = printable.ShellQuote(word); runtime.GOOS == "windows" {
			words[i] = `"` + word + `"` // No shell is involved there, and a path cannot contain this quote.
		}
	}
	return "ProxyCommand=" + strings.ReplaceAll(strings.Join(words, " "), "%", "%%"), err
}

// newSSHProxy returns the hidden command that ssh runs as its ProxyCommand.
func newSSHProxy(f *factory, s Streams) *cobra.Command {
	return &cobra.Command{
		Use:    "ssh-proxy (SOCKET | ADDRESS:PORT SERVER)",
		Short:  "Connect the standard input and output to a guest",
		Hidden: true,
		Args:   cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			network, dial := "unix", new(net.Dialer).DialContext
			if len(args) == 2 {
				tunnel, err := f.server.open(args[1])
				if err != nil {
					return err
				}
				network, dial = "tcp", tunnel.DialContext
			}
			conn, err := dial(cmd.Context(), network, args[0])
			if err == nil { // sftp continues after Ctrl-C, so only the end of the input ends the connection.
				remote.Join(context.WithoutCancel(cmd.Context()), conn, s.In, s.rawOut)
			}
			return err
		},
	}
}
