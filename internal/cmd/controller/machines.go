package controller

import (
	"fmt"
	"net/netip"

	"socialweb.computer/infra-apiserver/internal/provider/local"
	"socialweb.computer/infra-apiserver/internal/provider/qemu"
)

// machines is the provider qemu.
func (m *Market) machines(agent string) (*local.Provider, error) {
	program, err := qemu.FindProgram(agent)
	if err != nil {
		return nil, fmt.Errorf("--qemu-guests-dir: %w", err)
	}
	reach, err := m.reach()
	if err != nil {
		return nil, err
	}
	return qemu.New(qemu.Config{Config: local.Config{Dir: m.MachinesDir, Agent: agent, Address: m.MachinesAddress}, Program: program, Reach: reach})
}

// reach returns the networks of MachinesReach.
func (m *Market) reach() ([]netip.Prefix, error) {
	reach, err := qemu.ParseReach(m.MachinesReach)
	if err != nil {
		return nil, fmt.Errorf("--qemu-guests-reach %w", err)
	}
	return reach, nil
}
