//go:build linux

package boot

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"

	"golang.org/x/sys/unix"

	"socialweb.computer/infra-apiserver/internal/guest"
)

// connect configures the address, gateway and name server of guest.Network.
func connect() error {
	n := &guest.Network
	if err := configure(netip.PrefixFrom(n.Address, n.Prefix.Bits()), n.Gateway); err != nil {
		return err
	}
	return os.WriteFile("/etc/resolv.conf", []byte("nameserver "+n.Gateway.String()+"\n"), 0o644) //nolint:gosec // every user reads it
}

// configure calls Configure for the first network device.
func configure(address netip.Prefix, gateway netip.Addr) error {
	interfaces, err := net.Interfaces()
	if err != nil {
		return err
	}
	for i := range interfaces {
		if interfaces[i].Flags&net.FlagLoopback == 0 && len(interfaces[i].HardwareAddr) > 0 {
			return Configure(interfaces[i].Name, address, gateway)
		}
	}
	return errors.New("no network device was found: does the initrd have the driver virtio_net?")
}

// Configure assigns an IPv4 address to a network device, starts that device and the loopback
// interface, and sets the default route.
func Configure(device string, address netip.Prefix, gateway netip.Addr) error {
	s, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(s) //nolint:errcheck // nothing was written
	mask := netip.AddrFrom4([4]byte(net.CIDRMask(address.Bits(), 32)))
	for _, step := range []struct {
		device  string
		request uint
		address netip.Addr
	}{{device, unix.SIOCSIFADDR, address.Addr()}, {device, unix.SIOCSIFNETMASK, mask}, {device, unix.SIOCSIFFLAGS, netip.Addr{}}, {"lo", unix.SIOCSIFFLAGS, netip.Addr{}}} {
		r, err := unix.NewIfreq(step.device)
		if err != nil {
			return err
		}
		if step.address.IsValid() {
			err = r.SetInet4Addr(step.address.AsSlice())
		} else {
			r.SetUint16(unix.IFF_UP | unix.IFF_RUNNING)
		}
		if err == nil {
			err = unix.IoctlIfreq(s, step.request, r)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", step.device, err)
		}
	}
	if err := routeTo(gateway); err != nil {
		return fmt.Errorf("route: %w", err)
	}
	return nil
}
