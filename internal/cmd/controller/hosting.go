package controller

import (
	"fmt"
	"os"

	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/controller/manager"
	kubernetesguests "socialweb.computer/infra-apiserver/internal/provider/kubernetes"
	"socialweb.computer/infra-apiserver/internal/provider/local"
	"socialweb.computer/infra-apiserver/internal/provider/qemu"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
)

// addProviders creates the configured providers. Their guests keep running when this process exits.
func (m *Market) addProviders(c *manager.Config, host *rest.Config) (err error) {
	if c.Host = m.Host; c.Host == "" {
		if c.Host, err = os.Hostname(); err != nil {
			return fmt.Errorf("--host-name: %w", err)
		}
	}
	var agent string
	if m.GuestsDir != "" || m.MachinesDir != "" {
		if agent, err = supervisor.FindAgent(m.GuestAgent); err != nil {
			return fmt.Errorf("--guest-agent: %w", err)
		}
	}
	if m.GuestsDir != "" {
		guests, err := local.New(supervisor.Config{Dir: m.GuestsDir, Agent: agent, Address: m.GuestsAddress}, m.GuestsFor...)
		if err != nil {
			return err
		}
		c.Providers[local.Name] = guests
	}
	if m.MachinesDir != "" {
		guests, err := m.machines(agent)
		if err != nil {
			return err
		}
		c.Providers[qemu.Name] = guests
	}
	if m.Pods.Namespace != "" {
		m.Pods.Cluster = host
		guests, err := kubernetesguests.New(m.Pods)
		if err != nil {
			return err
		}
		c.Providers[kubernetesguests.Name] = guests
	}
	return nil
}
