package controller

import (
	"cmp"
	"errors"
	"fmt"
	"os"

	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/controller/manager"
	"socialweb.computer/infra-apiserver/internal/provider/container"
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
	if cmp.Or(m.GuestsDir, m.QEMU.Dir, m.Containers.Dir) != "" {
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
	if err := errors.Join(m.QEMU.addTo(c.Providers, qemu.Name, agent, qemu.New), m.Containers.addTo(c.Providers, container.Name, agent, container.New)); err != nil {
		return err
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
