//go:build e2e

package devcluster

import (
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testdevcluster"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// workspaceFunctions defines "at WORKSPACE", which is kubectl in another workspace, and "connect NAME", which follows
// "A consumer workspace" of docs/kcp.md with the account that this page has created.
const workspaceFunctions = `
	direct=--kubeconfig=.infra-kcp/kubeconfigs/infra-controller examples=artifacts/kcp/examples
	at() { kubectl --server="$(kubectl config view -o jsonpath='{.clusters[0].cluster.server}' | sed "s/root:shop$/$1/")" "${@:2}"; }
	connect() {
		did=$(curl -sf "$(jq -r .url .infra-kcp/pds.json)/xrpc/com.atproto.identity.resolveHandle?handle=carol.test" | jq -r .did)
		sed "s/name: shop/name: $1/" $examples/workspace.yaml | at root apply -f -
		at root wait "workspace/$1" --for=jsonpath='{.status.phase}'=Ready --timeout=2m
		at "root:$1" apply -f $examples/apibinding.yaml
		at "root:$1" wait --for=condition=Ready apibinding/computecontracts --timeout=2m
		for file in secret atprotorepo; do
			until sed "s/did:plc:a*$/$did/; s/xxxx-xxxx-xxxx-xxxx/only-for-a-trial/" $examples/$file.yaml | at "root:$1" apply -f -; do sleep 1; done
		done
		at "root:$1" wait --for=condition=Ready atprotorepo/mine --timeout=2m
	}
`

// checkDeletionAcrossARestart gives a second account a guest, and deletes its workspace while the controller is
// paused. After the restart, the account's Secret is gone. It returns the new server.
func checkDeletionAcrossARestart(t *testing.T, c *testdevcluster.Checkout, server testdevcluster.Server) testdevcluster.Server {
	t.Helper()
	run := func(script string) string { return strings.TrimSpace(c.Run(t, workspaceFunctions+script)) }
	await := func(script, want string) {
		t.Helper()
		testwait.Until(t, want, func() error {
			out, _ := c.Command(t.Context(), workspaceFunctions+script).CombinedOutput()
			if !strings.Contains(string(out), want) {
				return errors.New(string(out))
			}
			return nil
		})
	}
	run(`connect two; at root:two apply -f $examples/infra.yaml; at root:two wait infra/shop --for=condition=Ready --timeout=2m`)
	cluster := run(`at root get workspace two -o jsonpath='{.spec.cluster}'`)
	award := run(`basename "$(at root:two get computecontract infra-shop-web -o jsonpath='{.status.attempt.rfp.uri}')"`)
	receipt := run(`basename "$(at root:two get computecontract infra-shop-web -o jsonpath='{.status.receipt.uri}')"`)

	sendSignal(t, c, "/bin/infra-controller ", syscall.SIGSTOP)
	run(`at root delete workspace two --wait=false`)
	await(`at root:two get secret mine || echo gone`, "gone")
	require.NoError(t, server.Process.Signal(os.Interrupt))
	output, err := server.Wait()
	require.NoError(t, err, output)
	server = c.Start(t)

	const cause = "so 1 guest(s) cannot be released"
	await(`infra-apiserver kcp workspaces $direct`, cause)
	await(`at root get workspace two -o jsonpath='{.status.conditions}'`, cause)
	require.Contains(t, run(`infra-apiserver kcp release $direct --force --abandon-guests `+cluster), "abandoned; its award is "+award)
	await(`at root get workspace two`, "NotFound")

	run(`kubectl $direct get manageddeployment ` + receipt)
	run(`connect three
		kubectl config view --raw | sed 's/root:shop$/root:three/' >three.kubeconfig
		kubectl infra --kubeconfig=three.kubeconfig takeover
		kubectl infra --kubeconfig=three.kubeconfig orphans --release ` + award)
	await(`kubectl $direct get manageddeployment `+receipt, "NotFound")
	return server
}
