//go:build e2e

package kcp

import (
	"fmt"
	"os"
	"testing"

	"socialweb.computer/infra-apiserver/internal/testutil/testplane"
	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

var plane *harness.Plane

// endpointAuthority signs the shard endpoint's serving certificate, which is issued for localhost.
// shardAuthority signs the shards' client certificates.
var endpointAuthority, shardAuthority *testplane.Authority

func TestMain(m *testing.M) {
	var pair testplane.Pair
	var err error
	if shardAuthority, err = testplane.NewAuthority("shards"); err == nil {
		endpointAuthority, err = testplane.NewAuthority("door")
	}
	if err == nil {
		pair, err = endpointAuthority.Serving("localhost", "127.0.0.1")
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	harness.Main(m, &plane, harness.Options{
		Replicas: 1, NoRepo: true, NoControllerManager: true,
		Files: map[string]string{"door/tls.crt": string(pair.Cert), "door/tls.key": string(pair.Key), "door/shards.crt": string(shardAuthority.PEM)},
		ReplicaFlags: []string{
			"--tls-sni-cert-key={dir}/door/tls.crt,{dir}/door/tls.key:localhost", "--kcp-shard-client-ca-file={dir}/door/shards.crt",
		},
	})
}
