//go:build e2e && helm

package deploy

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testkubectl"
	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

// The oldest tested etcd cannot report the progress of a watch on request. Although the store is idle, a
// collection and an AtprotoRepo must be deleted, and a workspace must be released.
func TestClusterWithTheOldestEtcd(t *testing.T) {
	client, peer := "http://"+free(t), "http://"+free(t)
	plane.Run(t, "oldest-etcd", "oldest-etcd", "--data-dir="+t.TempDir(), "--listen-client-urls="+client, "--advertise-client-urls="+client,
		"--listen-peer-urls="+peer, "--initial-advertise-peer-urls="+peer, "--initial-cluster=default="+peer)
	server := plane.Guest(t, harness.GuestOptions{Etcd: client, Flags: []string{"--workspaces"}})
	harness.Eventually(t, server.Ready)
	kubeconfig := func(path string) string {
		c := plane.Replicas[0].Direct(plane.Config()) // The server has the replicas' certificate.
		c.Host = "https://" + server.Addr + path
		return plane.Kubeconfig(t, c)
	}
	k := testkubectl.New(t, kubeconfig("/clusters/team"))
	create := func(kind, spec string) {
		k.RunIn(t, "apiVersion: socialweb.computer/v1alpha1\nkind: "+kind+"\nmetadata: {name: one}\nspec: "+spec, "create", "--validate=false", "-f", "-")
	}
	create("AtprotoRepo", fmt.Sprintf("{did: %q, pds: %q, access: Read}", plane.PDS.Accounts[0].DID, plane.Proxy.URL()))
	k.Run(t, "wait", "--for=condition=Ready", "atprotorepo/one", "--timeout=1m")
	create("InfraCollection", "{repoRef: {name: one}}")
	k.Run(t, "wait", "--for=condition=Ready", "infracollection/one", "--timeout=1m")
	k.Run(t, "delete", "infracollection/one", "--timeout=1m")

	create("Infra", "{private: true, contracts: [{name: web}]}")
	err := plane.Run(t, "release", "infra-apiserver", "kcp", "release", "team", "--force", "--timeout=1m", "--kubeconfig="+kubeconfig("")).Err()
	require.NoError(t, err, plane.Log(t, "release"))
	require.Empty(t, k.Run(t, "get", "infras,atprotorepos", "-o=name"))
}
