//go:build e2e

package backups

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testhttp"
)

const madeUpPassword = "correct-horse-battery-staple"

// savingService is user data that starts a service outside systemd. The service keeps its value in
// /root/memory, which no backup contains, and saves that value only when it receives SIGTERM.
const savingService = `#!/bin/sh
echo ` + madeUpPassword + ` >/root/password
mkdir -p /srv/db
touch /srv/db/saved
rm -f /root/memory
setsid sh -c 'trap "sleep 0.3; cp /root/memory /srv/db/saved; exit" TERM
	echo $$ >/root/pid; cp /srv/db/saved /root/memory; while :; do sleep 0.1; done' >/dev/null 2>&1 </dev/null &
until [ -e /root/memory ]; do sleep 0.1; done
`

func TestServiceKeepsItsLastWriteAndItsPassword(t *testing.T) {
	t.Parallel()
	w, _ := oneHost(t)
	write := func(value string) { w.ssh("db", "echo "+value+" >/root/memory") }
	read := func() string { return strings.TrimSpace(w.ssh("db", "kill -0 $(cat /root/pid) && cat /root/memory")) }

	manifest := func(fields string) string {
		return w.WriteFile("db.json", fmt.Sprintf(`{"apiVersion": "socialweb.computer/v1alpha1", "kind": "Infra", "metadata": {"name": "db"}, "spec": {%s
			"contracts": [{"name": "front", "state": "Requested", "replace": "OnChange", "userData": %q, "data": {"paths": ["/srv/db"]}}],
			"backups": [{"contract": "front"}]}}`, fields, savingService))
	}
	refusal := w.Shell("! kubectl apply -f " + manifest(""))
	require.Contains(t, refusal, "private: true")
	require.Contains(t, refusal, "private: false")
	apply := "kubectl apply -f " + manifest(`"private": true,`)
	w.Shell(apply)
	g := w.awaitGuest("db", guest{})

	t.Log("abort a move whose new guest fails")
	write("before-abort")
	w.edit("db", "contracts/0/userData", `"#!/bin/sh\nexit 1\n"`)
	w.Await("computecontracts", ".items[*].spec.dataRole", "Fenced Fenced")
	w.Shell("kubectl infra move db --abort --timeout=3m")
	require.Equal(t, "before-abort", read())
	require.Equal(t, g, w.awaitGuest("db", guest{}))

	t.Log("resize")
	write("before-resize")
	w.Shell("kubectl infra resize db --memory 2Gi --timeout=3m")
	require.Equal(t, "before-resize", read())
	g = w.awaitGuest("db", g)

	t.Log("stop, delete and create")
	write("before-stop")
	w.Shell("kubectl infra stop db --timeout=3m && kubectl delete infra db && " + apply)
	w.awaitGuest("db", g)
	require.Equal(t, "before-stop", read())

	blocks, err := testhttp.GetOK(t.Context(), http.DefaultClient, w.pds.URL+"/xrpc/com.atproto.sync.getRepo?did="+w.Account.DID)
	require.NoError(t, err)
	require.Contains(t, string(blocks), "computer.socialweb.market")
	require.NotContains(t, string(blocks), madeUpPassword)
}
