package vm

import (
	"fmt"
	"os"
	"path/filepath"

	"socialweb.computer/infra-apiserver/internal/guest"
)

// cloudSeed is the directory that the machine sees as a disk: NoCloud's, with the agent.
const cloudSeed = "cidata"

// userData finds the seed on the first partition of a disk.
var userData = guest.CloudConfig([]string{
	"mount -o ro -t vfat /dev/disk/by-id/virtio-seed-part1 /run/infra-seed",
	"install -m 755 /run/infra-seed/infra-guest /usr/local/sbin/infra-guest.new",
})

func makeCloudSeed(dir, agent string) error {
	n := &guest.Network
	network := fmt.Sprintf("version: 2\nethernets:\n  first:\n    match: {macaddress: %q}\n    addresses: [%s/%d]\n    routes: [{to: 0.0.0.0/0, via: %s}]\n    nameservers: {addresses: [%s]}\n",
		mac, n.Address, n.Prefix.Bits(), n.Gateway, n.Gateway)
	meta, err := os.ReadFile(filepath.Join(dir, "seed", "meta-data"))
	if err != nil {
		return err
	}
	program, err := os.ReadFile(agent)
	if err != nil {
		return err
	}
	seed := filepath.Join(dir, cloudSeed)
	if err := os.MkdirAll(seed, 0o700); err != nil {
		return err
	}
	for name, content := range map[string][]byte{"user-data": []byte(userData), "network-config": []byte(network), "meta-data": meta, "infra-guest": program} {
		if err := os.WriteFile(filepath.Join(seed, name), content, 0o600); err != nil {
			return err
		}
	}
	return nil
}
