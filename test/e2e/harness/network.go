package harness

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strconv"
)

// network is a /24 loopback range that only this control plane uses. No other process listens on
// these addresses, and the kernel does not use them for outgoing connections. The components can
// therefore use fixed ports. The range is also the cluster's Service range.
type network struct{ a, b byte }

// These are the components' ports and the last bytes of their IP addresses.
const (
	etcdHost, etcdPort, etcdPeerPort             = 2, 2379, 2380
	apiServerHost, apiServerPort                 = 3, 6443
	controllerLaneHost                           = 5
	controllerManagerHost, controllerManagerPort = 4, 10257
	serviceHost, servicePort                     = 10, 8443
	replicaHost, replicaPort                     = 20, 8443
)

// newNetwork picks an unused network and reserves it by binding a UDP port. Closing the returned
// Closer releases the network.
func newNetwork() (network, io.Closer, error) {
	for range 100 {
		n := network{byte(64 + rand.IntN(63)), byte(rand.IntN(256))}
		address := n.addr(apiServerHost, apiServerPort)
		claim, err := net.ListenPacket("udp4", address)
		if err != nil {
			continue
		}
		l, err := net.Listen("tcp4", address)
		if err != nil { // An unrelated server uses this address.
			_ = claim.Close()
			continue
		}
		return n, claim, l.Close()
	}
	return network{}, nil, errors.New("no loopback network is free")
}

func (n network) cidr() string { return fmt.Sprintf("127.%d.%d.0/24", n.a, n.b) }

func (n network) host(h int) string { return fmt.Sprintf("127.%d.%d.%d", n.a, n.b, h) }

func (n network) addr(h, port int) string { return net.JoinHostPort(n.host(h), strconv.Itoa(port)) }
