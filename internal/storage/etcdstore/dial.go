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
	// connectTimeout limits each connection attempt. The IP address of a deleted etcd pod never
	// responds. After the timeout, the next attempt resolves the host name again and may reach a
	// new pod.
	connectTimeout = 2 * time.Second
	// dialPause is the delay between attempts. gRPC's own backoff grows to two minutes, which would
	// keep the API unavailable long after etcd has recovered.
	dialPause = 500 * time.Millisecond
)

// Dial retries until etcd accepts the connection or ctx is done. gRPC allows at least 20 seconds
// for the call.
func Dial(ctx context.Context, network, address string) (net.Conn, error) {
	if path, ok := strings.CutPrefix(address, "unix:"); ok {
		network, address = "unix", strings.TrimPrefix(path, "//")
	}
	d := net.Dialer{Timeout: connectTimeout}
	return redial(ctx, func() (net.Conn, error) { return d.DialContext(ctx, network, address) })
}

// redial repeats an attempt until it succeeds or ctx is done.
func redial(ctx context.Context, attempt func() (net.Conn, error)) (net.Conn, error) {
	for {
		conn, err := attempt()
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

// Egress returns an egress selector that makes the etcd clients of k8s.io/apiserver use Dial. It
// returns nil if one of the servers is a Unix socket, because k8s.io/apiserver supports a custom
// dialer only for network addresses.
func Egress(servers []string) egressselector.Lookup {
	for _, s := range servers {
		if strings.HasPrefix(s, "unix:") {
			return nil
		}
	}
	return func(egressselector.NetworkContext) (utilnet.DialFunc, error) { return Dial, nil }
}
