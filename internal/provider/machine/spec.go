package machine

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
)

// File is the name of the file in a guest's directory that contains the Spec.
const File = "machine.json"

// Spec is the specification of a machine.
type Spec struct {
	Name string `json:"name"`
	CPUs int    `json:"cpus"`
	// Memory and Disk are in bytes. The disk is at least as large as its image, and never shrinks.
	Memory int64 `json:"memory"`
	Disk   int64 `json:"disk"`
	// Image is the path of the cached image that the disk is based on. The image must never change.
	Image string `json:"image,omitempty"`
	// Kernel and Initrd are the paths to boot from if Image is empty. The initrd provides the disk's initial
	// content.
	Kernel string `json:"kernel,omitempty"`
	Initrd string `json:"initrd,omitempty"`
	// Ports lists the host ports that are forwarded to the machine.
	Ports []Port `json:"ports"`
	// Reach lists the networks that the machine may connect to, in addition to public addresses that do not belong
	// to the host.
	Reach []netip.Prefix `json:"reach,omitempty"`
	// Pooled is true if the machine waits for a hand-over. Until then, its ports are not forwarded.
	Pooled bool `json:"pooled,omitempty"`
	// PreserveHostname stops cloud-init from setting the hostname, so that only the agent sets it.
	// Otherwise cloud-init would overwrite a hostname that the tenant has set. At the next boot, it
	// would apply the name that the machine received when it left its pool.
	PreserveHostname bool `json:"preserveHostname,omitempty"`
}

// Port forwards a port of the host to a port of the machine.
type Port struct {
	Host    netip.AddrPort `json:"host"`
	Machine uint16         `json:"machine"`
}

// ReadSpec reads the Spec in a guest's directory.
func ReadSpec(dir string) (*Spec, error) {
	data, err := os.ReadFile(filepath.Join(dir, File))
	if err != nil {
		return nil, err
	}
	m := &Spec{}
	if err := json.Unmarshal(data, m); err != nil {
		return nil, fmt.Errorf("%s: %w", File, err)
	}
	return m, nil
}
