//go:build linux

package boot

import (
	"context"
	"net"
	"net/netip"
	"time"

	"k8s.io/klog/v2"
)

// keepInterval is how often KeepNetwork checks the address.
const keepInterval = 2 * time.Second

// KeepNetwork keeps an IPv4 address configured until ctx ends. Whenever no interface has the
// address, KeepNetwork assigns it again, and uses the first host address of the subnet as the
// gateway. KeepNetwork is a substitute for the system's network service, which may not be able to
// start.
func KeepNetwork(ctx context.Context, address netip.Prefix) {
	reported := ""
	for {
		if !hasAddress(address.Addr()) {
			if err := configure(address, address.Masked().Addr().Next()); err != nil && err.Error() != reported {
				reported = err.Error()
				klog.FromContext(ctx).Error(err, "Failed to configure the network, retrying")
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(keepInterval):
		}
	}
}

// hasAddress reports whether an interface that is up has the address.
func hasAddress(address netip.Addr) bool {
	interfaces, _ := net.Interfaces() // configure reports the error
	for i := range interfaces {
		assigned, _ := interfaces[i].Addrs()
		for _, a := range assigned {
			if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr() == address && interfaces[i].Flags&net.FlagUp != 0 {
				return true
			}
		}
	}
	return false
}
