package kubectlinfra

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"

	"k8s.io/client-go/tools/clientcmd"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/remote"
)

// guestSource identifies the clusters in which the guests of an SSH domain are looked up. It
// contains no credentials.
type guestSource struct {
	Deployments pinnedContext `json:"deployments"`
	// Contracts is set if another cluster serves the ComputeContracts.
	Contracts *pinnedContext `json:"contracts,omitempty"`
	// UserConfig is the OpenSSH configuration that includes the domain. It is empty for ~/.ssh/config.
	UserConfig string `json:"userConfig,omitempty"`
}

// pinnedContext is a kubeconfig context that does not depend on the working directory, the
// environment, the current context or the current workspace.
type pinnedContext struct {
	Kubeconfigs []string                  `json:"kubeconfigs"`
	Overrides   clientcmd.ConfigOverrides `json:"overrides"`
	// Server is the server's URL. Its path selects the workspace. An ssh:// address requires no kubeconfig.
	Server string `json:"server"`
}

// String describes the context in messages.
func (p pinnedContext) String() string {
	if remote.IsAddress(p.Server) {
		return p.Server
	}
	return fmt.Sprintf("context %q (%s)", p.Overrides.CurrentContext, p.Server)
}

// pin resolves the global flags to contexts that ssh-prepare can use later.
func (f *factory) pin() (*guestSource, error) {
	if f.overrides.AuthInfo.Token != "" || f.overrides.AuthInfo.Password != "" {
		return nil, errors.New("ssh-config does not store --token or --password: add the credentials to a kubeconfig file instead")
	}
	server, err := f.sshServer()
	deployments := &pinnedContext{Server: server, Overrides: f.overrides}
	if server == "" && err == nil {
		deployments, err = pinContext(f.rules(), f.overrides)
	}
	if err != nil {
		return nil, err
	}
	source := &guestSource{Deployments: *deployments}
	if f.contractsKubeconfig != "" {
		rules := &clientcmd.ClientConfigLoadingRules{ExplicitPath: f.contractsKubeconfig}
		if source.Contracts, err = pinContext(rules, clientcmd.ConfigOverrides{}); err != nil {
			return nil, fmt.Errorf("--contracts-kubeconfig: %w", err)
		}
	}
	return source, nil
}

func pinContext(rules *clientcmd.ClientConfigLoadingRules, overrides clientcmd.ConfigOverrides) (*pinnedContext, error) {
	loading := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(rules, &overrides)
	config, err := loading.ClientConfig()
	if err != nil {
		return nil, err
	}
	raw, err := loading.RawConfig()
	if err != nil {
		return nil, err
	}
	p := &pinnedContext{Kubeconfigs: rules.GetLoadingPrecedence(), Overrides: overrides, Server: config.Host}
	p.Overrides.CurrentContext = cmp.Or(overrides.CurrentContext, raw.CurrentContext)
	paths := []*string{&p.Overrides.AuthInfo.ClientCertificate, &p.Overrides.AuthInfo.ClientKey, &p.Overrides.ClusterInfo.CertificateAuthority}
	for i := range p.Kubeconfigs {
		paths = append(paths, &p.Kubeconfigs[i])
	}
	for _, path := range paths {
		if *path == "" {
			continue
		}
		if *path, err = filepath.Abs(*path); err != nil {
			return nil, err
		}
	}
	return p, nil
}

// connect returns the clients for deployments and for ComputeContracts.
func (s *guestSource) connect(f *factory) (deployments, contracts *client.Client, err error) {
	if deployments, err = s.Deployments.connect(f); err != nil || s.Contracts == nil {
		return deployments, deployments, err
	}
	contracts, err = s.Contracts.connect(f)
	return deployments, contracts, err
}

// connect returns a client for the pinned URL with the context's current credentials. The context's
// current URL may have a different path, because kcp's plugin switches workspaces by changing the
// path. A different host is an error. The credentials then belong to another server, and must not
// be sent to the pinned server.
func (p pinnedContext) connect(f *factory) (*client.Client, error) {
	if remote.IsAddress(p.Server) {
		return f.clientThrough(p.Server, p.Overrides)
	}
	rules := &clientcmd.ClientConfigLoadingRules{Precedence: p.Kubeconfigs}
	config, err := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(rules, &p.Overrides).ClientConfig()
	if err != nil {
		return nil, fmt.Errorf("failed to load %s from %q: %w", p, p.Kubeconfigs, err)
	}
	if origin(config.Host) != origin(p.Server) {
		return nil, fmt.Errorf("%s now refers to %s", p, config.Host)
	}
	config.Host = p.Server
	return f.clientFor(config)
}

// origin returns a server's URL without its path.
func origin(server string) string {
	if u, err := url.Parse(server); err == nil && u.Host != "" {
		return u.Scheme + "://" + u.Host
	}
	return server
}
