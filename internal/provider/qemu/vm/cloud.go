package vm

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"

	"socialweb.computer/infra-apiserver/internal/guest"
)

const (
	// seedDisk is the NoCloud disk, which also contains the agent.
	seedDisk = "seed.img"
	// legacyNetworkConfig is a file that only earlier versions of infra-vm create. A machine that
	// has this file must keep using it. If the network configuration changed, cloud-init would
	// rename the machine's interface and leave it unconfigured.
	legacyNetworkConfig = "cidata/network-config"
)

// userData is the cloud-config that installs the agent from the first partition of the seed disk.
var userData = guest.CloudConfig(netip.PrefixFrom(guest.Network.Address, guest.Network.Prefix.Bits()), []string{
	"mount -o ro -t vfat /dev/disk/by-id/virtio-seed-part1 /run/infra-seed",
	"install -m 755 /run/infra-seed/infra-guest /usr/local/sbin/infra-guest.new",
})

// networkConfig uses version 1 of cloud-init's format, because version 2 does not work on most
// images with ifupdown. Version 2 describes the gateway as a route, and cloud-init adds routes with
// a program that those images lack.
const networkConfig = `version: 1
config:
- type: physical
  name: enp0s2
  mac_address: %q
  subnets:
  - {type: static, address: %s/%d, gateway: %s, dns_nameservers: [%[4]s]}
`

// makeCloudSeed writes the NoCloud disk.
func (m *Machine) makeCloudSeed(dir, agent string) error {
	network, err := os.ReadFile(filepath.Join(dir, legacyNetworkConfig))
	if errors.Is(err, fs.ErrNotExist) {
		n := &guest.Network
		network, err = fmt.Appendf(nil, networkConfig, mac, n.Address, n.Prefix.Bits(), n.Gateway), nil
	}
	if err != nil {
		return err
	}
	meta, err := os.ReadFile(filepath.Join(dir, "seed", "meta-data"))
	if err != nil {
		return err
	}
	program, err := os.ReadFile(agent)
	if err != nil {
		return err
	}
	config := userData
	if m.PreserveHostname {
		config += "preserve_hostname: true\n"
	}
	return writeFAT(filepath.Join(dir, seedDisk), "cidata", []archiveFile{
		{name: "user-data", content: []byte(config)}, {name: "network-config", content: network},
		{name: "meta-data", content: meta}, {name: "infra-guest", content: program},
	})
}
