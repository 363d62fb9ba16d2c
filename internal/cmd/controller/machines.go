package controller

import (
	"errors"
	"fmt"
	"net/netip"

	"socialweb.computer/infra-apiserver/internal/provider/local"
	"socialweb.computer/infra-apiserver/internal/provider/qemu"
)

// machines is the provider qemu.
func (m *Market) machines(agent string) (*local.Provider, error) {
	program, err := local.FindProgram("infra-vm")
	if err != nil {
		return nil, fmt.Errorf("--qemu-guests-dir: %w", err)
	}
	reach, err := m.reach()
	if err != nil {
		return nil, err
	}
	return qemu.New(qemu.Config{Config: local.Config{Dir: m.MachinesDir, Agent: agent, Address: m.MachinesAddress}, Program: program, Reach: reach})
}

// reach are the networks of MachinesReach.
func (m *Market) reach() ([]netip.Prefix, error) {
	var out []netip.Prefix
	var errs []error
	for _, text := range m.MachinesReach {
		p, err := netip.ParsePrefix(text)
		if err != nil {
			errs = append(errs, fmt.Errorf("--qemu-guests-reach %q: must be a CIDR, such as 10.1.0.0/16", text))
		}
		out = append(out, p)
	}
	return out, errors.Join(errs...)
}
