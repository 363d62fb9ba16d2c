package qemu

import (
	"fmt"
	"net/netip"
	"os/exec"
	"path/filepath"

	"socialweb.computer/infra-apiserver/internal/provider/local"
)

// FindProgram returns the path of infra-vm. It is next to the guest agent or this binary, or on the PATH.
func FindProgram(agent string) (string, error) {
	if path, err := exec.LookPath(filepath.Join(filepath.Dir(agent), "infra-vm")); err == nil {
		return path, nil
	}
	return local.FindProgram("infra-vm")
}

// ParseReach parses the networks of Config.Reach. The error starts with the invalid value.
func ParseReach(networks []string) ([]netip.Prefix, error) {
	var out []netip.Prefix
	for _, text := range networks {
		p, err := netip.ParsePrefix(text)
		if err != nil {
			return nil, fmt.Errorf("%q: must be a CIDR, such as 10.1.0.0/16", text)
		}
		out = append(out, p)
	}
	return out, nil
}

// CheckSource returns an error if source is not a valid reference to an image. It downloads nothing.
func CheckSource(source string) error {
	_, err := parseImage(source)
	return err
}
