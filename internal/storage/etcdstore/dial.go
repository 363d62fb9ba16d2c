package etcdstore

import (
	"context"
	"net"
	"strings"
	"time"

	utilnet "k8s.io/apimachinery/pkg/util/net"
	"k8s.io/apiserver/pkg/server/egressselector"
)

const (
	// answers is how long a connection to etcd may take. The address of a pod that is gone
	// never answers, and another one may have its name by now.
	answers = 2 * time.Second
	// dialPause is between two attempts. gRPC's own pauses grow to two minutes: etcd would
	// be there again, and the API not.
	dialPause = 500 * time.Millisecond
)

// Dial tries until etcd accepts or ctx ends, for which gRPC gives 20 seconds at least.
func Dial(ctx context.Context, network, address string) (net.Conn, error) {
	if path, ok := strings.CutPrefix(address, "unix:"); ok {
		network, address = "unix", strings.TrimPrefix(path, "//")
	}
	d := net.Dialer{Timeout: answers}
	for {
		conn, err := d.DialContext(ctx, network, address)
		if err == nil {
			return conn, nil
		}
		select {
		case <-ctx.Done():
			return nil, err
		case <-time.After(dialPause):
		}
	}
}

// Egress makes the clients of the stock storage dial so, which they ask for where etcd has
// network addresses; nil: it has none.
func Egress(servers []string) egressselector.Lookup {
	for _, s := range servers {
		if strings.HasPrefix(s, "unix:") {
			return nil
		}
	}
	return func(egressselector.NetworkContext) (utilnet.DialFunc, error) { return Dial, nil }
}
