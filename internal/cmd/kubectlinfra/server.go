package kubectlinfra

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync"

	"github.com/spf13/cobra"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/remote"
)

// serverVariable contains the default for --server ssh://….
const serverVariable = "INFRA_SERVER"

// serverLogin is the one login to a server that all clients of a command share.
type serverLogin struct {
	// command limits the login. The timeout of a request does not, because the user may have to enter a passphrase.
	command context.Context
	// completing is true during shell completion, which must not ask questions.
	completing bool
	// messages is nil unless the standard error is a terminal. A script's output must not depend on how long a login takes.
	messages io.Writer

	once   sync.Once
	tunnel *remote.Tunnel
	err    error
}

func (l *serverLogin) open(server string) (*remote.Tunnel, error) {
	l.once.Do(func() {
		o := remote.Options{Messages: l.messages, Batch: l.completing}
		if o.Server, l.err = remote.ParseAddress(server); l.err == nil {
			l.tunnel, l.err = remote.Open(l.command, o)
		}
	})
	return l.tunnel, l.err
}

func (l *serverLogin) close() {
	if l.once.Do(func() { l.err = net.ErrClosed }); l.tunnel != nil {
		l.tunnel.Close()
	}
}

// sshServer returns the ssh:// address that the flags or the environment select, or "" if a kubeconfig applies.
func (f *factory) sshServer() (string, error) {
	o := &f.overrides
	source, server := "--server", o.ClusterInfo.Server
	selectsKubeconfig := cmp.Or(f.kubeconfig, o.CurrentContext, o.Context.Cluster) != ""
	if server == "" && !selectsKubeconfig {
		source, server = serverVariable, strings.TrimSpace(os.Getenv(serverVariable))
	}
	lacksScheme := strings.Contains(server, "@") && !strings.Contains(server, "://")
	if server == "" || source != serverVariable && !remote.IsAddress(server) && !lacksScheme {
		return "", nil
	}
	if _, err := remote.ParseAddress(server); err != nil {
		return "", fmt.Errorf("invalid %s: %w", source, err)
	}
	if selectsKubeconfig || cmp.Or(o.Context.AuthInfo, o.AuthInfo.Token, o.AuthInfo.Username, o.AuthInfo.ClientCertificate) != "" {
		return "", fmt.Errorf("%s %s uses the kubeconfig on that server: remove the flags that select a kubeconfig, a context or credentials", source, server)
	}
	return server, nil
}

// clientThrough returns a client that reaches the API and the guests through a server.
func (f *factory) clientThrough(server string, overrides clientcmd.ConfigOverrides) (*client.Client, error) {
	overrides.ClusterInfo = clientcmdapi.Cluster{Server: remote.APIServer}
	config, err := clientcmd.NewDefaultClientConfig(clientcmdapi.Config{}, &overrides).ClientConfig()
	if err != nil {
		return nil, err
	}
	tunnel, err := f.server.open(server)
	if err != nil {
		return nil, err
	}
	config.Transport = tunnel
	c, err := f.clientFor(config)
	if err == nil {
		c.DialGuest = tunnel.DialContext
	}
	return c, err
}

// newServeStdio returns the hidden command that --server ssh://… runs on the server.
func newServeStdio(f *factory, s Streams) *cobra.Command {
	var o remote.ServeOptions
	cmd := &cobra.Command{
		Use:    remote.Command,
		Short:  "Forward the requests of another computer's plugin to this machine's service",
		Hidden: true,
		Args:   cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			home, _ := os.UserHomeDir() // The system's service does not require one.
			o.Kubeconfigs = remote.Kubeconfigs(home)
			if f.kubeconfig != "" {
				o.Kubeconfigs = []string{f.kubeconfig}
			}
			return remote.Serve(cmd.Context(), o, s.In, s.rawOut)
		},
	}
	cmd.Flags().BoolVar(&o.DeployOnly, "deploy-only", false, "Allow only the requests of deploy, expose and status, and connect only to guests. The client is still root in every guest.")
	return cmd
}
