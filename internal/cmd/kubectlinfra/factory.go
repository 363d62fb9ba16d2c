package kubectlinfra

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"

	"github.com/spf13/pflag"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/client"
)

// factory creates API clients from the global flags.
type factory struct {
	kubeconfig          string
	contractsKubeconfig string
	ephemeral           bool
	plc                 string
	overrides           clientcmd.ConfigOverrides
	server              *serverLogin
	// warnings receives the API server's warnings.
	warnings io.Writer
	// If warningHandler is set, it receives the warnings instead.
	warningHandler rest.WarningHandlerWithContext
	// dialDNS replaces the system's nameserver in tests.
	dialDNS func(ctx context.Context, network, address string) (net.Conn, error)
}

func newFactory(fs *pflag.FlagSet, warnings io.Writer) *factory {
	f := &factory{warnings: warnings}
	fs.StringVar(&f.kubeconfig, clientcmd.RecommendedConfigPathFlag, "", "Path to the kubeconfig file to use for CLI requests.")
	fs.StringVar(&f.contractsKubeconfig, "contracts-kubeconfig", "",
		"Path to the kubeconfig file of the cluster that serves ComputeContracts, if that is a different cluster.")
	fs.BoolVar(&f.ephemeral, "ephemeral", false, "Treat a NAME without a type as an EphemeralInfra.")
	fs.StringVar(&f.plc, "plc-url", "", "URL of the did:plc directory. Defaults to https://plc.directory. If you set it, "+
		"the plugin also reads accounts at private addresses.")
	clientcmd.BindOverrideFlags(&f.overrides, fs, clientcmd.RecommendedConfigOverrideFlags(""))
	fs.Lookup(clientcmd.FlagAPIServer).Usage = "The address of the API server. With ssh://USER@HOST, the plugin reaches the standalone service on that machine, and its guests, over SSH. " +
		"Without --kubeconfig and --context, such an address defaults to $" + serverVariable + "."
	return f
}

// client returns a client for the cluster that the global flags select.
func (f *factory) client() (*client.Client, error) {
	if server, err := f.sshServer(); err != nil {
		return nil, err
	} else if server != "" {
		return f.clientThrough(server, f.overrides)
	}
	return f.connect(clientcmd.NewNonInteractiveDeferredLoadingClientConfig(f.rules(), &f.overrides))
}

// quiet returns a copy whose clients discard the server's warnings.
func (f *factory) quiet() *factory {
	quiet := *f
	quiet.warnings = io.Discard
	return &quiet
}

// rules returns kubectl's rules for finding the kubeconfig file.
func (f *factory) rules() *clientcmd.ClientConfigLoadingRules {
	rules := clientcmd.NewDefaultClientConfigLoadingRules()
	rules.ExplicitPath = f.kubeconfig
	return rules
}

// contracts returns a client for the cluster that serves ComputeContracts. Without
// --contracts-kubeconfig, it returns the given client.
func (f *factory) contracts(main *client.Client) (*client.Client, error) {
	if f.contractsKubeconfig == "" {
		return main, nil
	}
	rules := &clientcmd.ClientConfigLoadingRules{ExplicitPath: f.contractsKubeconfig}
	c, err := f.connect(clientcmd.NewNonInteractiveDeferredLoadingClientConfig(rules, nil))
	if err != nil {
		return nil, fmt.Errorf("--contracts-kubeconfig: %w", err)
	}
	return c, nil
}

func (f *factory) connect(loading clientcmd.ClientConfig) (*client.Client, error) {
	config, err := loading.ClientConfig()
	if errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("%w\n%s", err, kubeconfigAdvice)
	}
	if err != nil {
		return nil, err
	}
	return f.clientFor(config)
}

func (f *factory) clientFor(config *rest.Config) (*client.Client, error) {
	// These are the same rate limits as kubectl's.
	config.QPS, config.Burst = 50, 300
	config.WarningHandler = rest.NewWarningWriter(f.warnings, rest.WarningWriterOptions{Deduplicate: true})
	config.WarningHandlerWithContext = f.warningHandler
	return client.New(config)
}

// identities returns the resolver for accounts. Other people control the host names in handles and
// DIDs, and could point them at the user's private network. The resolver therefore connects to
// private addresses only if the user has specified a did:plc directory.
func (f *factory) identities() *atproto.DIDResolver {
	return &atproto.DIDResolver{PLCURL: f.plc, HTTP: pdsnet.NewHTTPClient(f.plc != ""), DialDNS: f.dialDNS}
}

// clusterIdentities returns a resolver that also finds the accounts on the cluster's private PDSes.
func (f *factory) clusterIdentities() *client.Identities {
	if f.plc != "" { // The directory that the user has chosen takes precedence.
		return client.NewIdentities(f.identities(), nil)
	}
	return client.NewIdentities(f.identities(), f.client)
}
