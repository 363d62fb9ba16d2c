package controller

import (
	"context"
	"fmt"
	"os"

	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/controller/hosting"
	"socialweb.computer/infra-apiserver/internal/controller/infra"
	kubernetesguests "socialweb.computer/infra-apiserver/internal/provider/kubernetes"
	"socialweb.computer/infra-apiserver/internal/provider/local"
	"socialweb.computer/infra-apiserver/internal/provider/qemu"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// hosting with the providers that are configured, whose guests outlive the program.
func (o *Options) hosting(ctx context.Context, c *infra.Config, host *rest.Config, p *controllerSet) (runnable, error) {
	m, providers := &o.Market, map[string]provider.Provider{}
	if m.Host == "" {
		var err error
		if m.Host, err = os.Hostname(); err != nil {
			return nil, fmt.Errorf("--host-name: %w", err)
		}
	}
	here := func(name string, begin func(agent string) (*supervisor.Provider, error)) error {
		agent, err := supervisor.FindAgent(m.GuestAgent)
		if err != nil {
			return fmt.Errorf("--guest-agent: %w", err)
		}
		made, err := begin(agent)
		if err == nil {
			providers[name], p.close = made, append(p.close, made.Close)
			p.checkIsolation(ctx, name, made)
		}
		return err
	}
	if m.GuestsDir != "" {
		if err := here(local.Name, func(agent string) (*supervisor.Provider, error) {
			return local.New(supervisor.Config{Dir: m.GuestsDir, Agent: agent, Address: m.GuestsAddress}, m.GuestsFor...)
		}); err != nil {
			return nil, err
		}
	}
	if m.MachinesDir != "" {
		if err := here(qemu.Name, m.machines); err != nil {
			return nil, err
		}
	}
	if m.Pods.Namespace != "" {
		m.Pods.Cluster = host
		guests, err := kubernetesguests.New(m.Pods)
		if err != nil {
			return nil, err
		}
		providers[kubernetesguests.Name] = guests
	}
	return hosting.New(hosting.Config{Server: c.Server, Workspaces: c.Workspaces, Workers: c.Workers, Host: m.Host, Providers: providers})
}
