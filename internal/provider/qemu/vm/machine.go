package vm

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
)

// File of a guest's directory that has the Machine.
const File = "machine.json"

// Machine is what one is made of.
type Machine struct {
	Name string `json:"name"`
	CPUs int    `json:"cpus"`
	// Memory and Disk are in bytes. The disk is at least as large as its image.
	Memory int64 `json:"memory"`
	Disk   int64 `json:"disk"`
	// Image is the path of the qcow2 that the disk begins as. It must never change.
	Image string `json:"image,omitempty"`
	// Kernel and Initrd are paths, where there is no Image. The disk begins as the initrd.
	Kernel string `json:"kernel,omitempty"`
	Initrd string `json:"initrd,omitempty"`
	// Ports of the host that lead into the machine.
	Ports []Port `json:"ports"`
	// Reach are addresses that the machine may connect to, besides public ones that aren't
	// the host's.
	Reach []netip.Prefix `json:"reach,omitempty"`
}

// Port of the host that leads to one of the machine's.
type Port struct {
	Host    netip.AddrPort `json:"host"`
	Machine uint16         `json:"machine"`
}

func readMachine(dir string) (*Machine, error) {
	data, err := os.ReadFile(filepath.Join(dir, File))
	if err != nil {
		return nil, err
	}
	m := &Machine{}
	if err := json.Unmarshal(data, m); err != nil {
		return nil, fmt.Errorf("%s: %w", File, err)
	}
	return m, nil
}
