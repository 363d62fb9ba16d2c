package etcdstore

import (
	"context"
	"crypto/tls"
	"net"
	"strings"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	utilnet "k8s.io/apimachinery/pkg/util/net"
	"k8s.io/apiserver/pkg/server/egressselector"
	"k8s.io/apiserver/pkg/storage/storagebackend"
)

// ReloadingCA returns a configuration whose clients read the CA file for each connection. It returns c
// unchanged unless all servers use HTTPS.
//
// The clients of k8s.io/apiserver read that file only once, and accept only a custom dialer. The dialer
// therefore does the TLS handshake, and the clients get http URLs. etcd still verifies the client
// certificate, but may not derive a user from it, so do not use the result with etcd's own access control.
func ReloadingCA(c storagebackend.TransportConfig) storagebackend.TransportConfig {
	var servers []string
	for _, server := range c.ServerList {
		address, ok := strings.CutPrefix(server, "https://")
		if !ok {
			return c
		}
		servers = append(servers, "http://"+address)
	}
	files := transport.TLSInfo{CertFile: c.CertFile, KeyFile: c.KeyFile, TrustedCAFile: c.TrustedCAFile}
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		return redial(ctx, func() (net.Conn, error) {
			config, err := files.ClientConfig()
			if err != nil {
				return nil, err
			}
			config.NextProtos = []string{"h2"}
			d := tls.Dialer{NetDialer: &net.Dialer{Timeout: connectTimeout}, Config: config}
			return d.DialContext(ctx, network, address)
		})
	}
	c.ServerList, c.CertFile, c.KeyFile, c.TrustedCAFile = servers, "", "", ""
	c.EgressLookup = func(egressselector.NetworkContext) (utilnet.DialFunc, error) { return dial, nil }
	return c
}
