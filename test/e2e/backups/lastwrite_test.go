//go:build e2e

package backups

import (
	"fmt"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testhttp"
	"socialweb.computer/infra-apiserver/internal/testutil/testport"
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
	require.Equal(t, "before-abort\n", w.ssh("db", "cat /srv/db/saved"))
	require.Equal(t, g, w.awaitGuest("db", guest{}))

	t.Log("resize")
	w.Shell("kubectl infra resize db --memory 3Gi --timeout=3m") // Only a new guest starts the service again.
	g = w.awaitGuest("db", g)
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

// firstBoot is user data that does harm if it runs twice on a disk. It also starts a server outside systemd.
const firstBoot = `#!/bin/sh
rm -rf /var/www && mkdir -p /var/www /srv/db
od -An -N16 -tx8 /dev/urandom >/root/key
busybox httpd -p %s -h /var/www
`

func TestScriptRunsOnceAndTheLastWriteSurvives(t *testing.T) {
	t.Parallel()
	w, _ := oneHost(t)
	address, err := testport.Free()
	require.NoError(t, err)
	_, port, _ := net.SplitHostPort(address)
	apply := func(script string) {
		w.Shell("kubectl apply -f " + w.WriteFile("site.json", fmt.Sprintf(`{"apiVersion": "socialweb.computer/v1alpha1", "kind": "Infra", "metadata": {"name": "site"},
			"spec": {"private": true, "backups": [{"contract": "front"}],
			"contracts": [{"name": "front", "state": "Requested", "replace": "OnChange", "userData": %q, "data": {"paths": ["/srv/db"]}}]}}`, script)))
	}
	script := fmt.Sprintf(firstBoot, address)
	apply(script)
	g := w.awaitGuest("site", guest{})
	w.ssh("site", "echo page >/var/www/index.html; echo first >/srv/db/value; until curl -sf "+address+"; do sleep 0.1; done")
	const read = "cat /root/key /var/www/index.html /srv/db/value"
	before := w.ssh("site", read)
	failMove := func() {
		apply("#!/bin/sh\necho failed >/srv/db/value\nexit 1\n")
		w.Await("computecontracts", ".items[*].spec.dataRole", "Fenced Fenced")
	}

	t.Log("abort a failed move")
	failMove()
	require.Regexp(t, "port "+port+".*does not run again", w.Shell("! kubectl infra move site --abort --timeout=3m"))
	require.Equal(t, before, w.ssh("site", read))
	require.Regexp(t, "port "+port+".*does not run again", w.Shell("! kubectl infra status site"))
	w.Shell("kubectl infra status site --dismiss")

	t.Log("revert the manifest of a failed move")
	failMove()
	apply(script)
	w.Await("computecontracts", ".items[*].spec.dataRole", "Active")
	require.Equal(t, g, w.awaitGuest("site", guest{}))
	w.Shell("kubectl infra wait site --timeout=3m")
	require.Equal(t, before, w.ssh("site", read))
	saved := regexp.MustCompile(`--from (site/front@\w+)`).FindStringSubmatch(w.Shell("! kubectl infra status site"))
	require.NotNil(t, saved)
	w.Shell("kubectl infra status site --dismiss")

	t.Log("power off, delete and create")
	w.ssh("site", "echo last >/srv/db/value; (sleep 1; poweroff) >/dev/null 2>&1 &")
	w.Await("computecontracts", `.items[*].status.conditions[?(@.type=="GuestStopped")].reason`, "PoweredOff")
	require.Contains(t, w.Shell("kubectl delete infra site --timeout=3m"), "its services run")
	apply(script)
	w.awaitGuest("site", g)
	require.Equal(t, "last\n", w.ssh("site", "cat /srv/db/value"))
	w.Shell("kubectl infra status site")

	t.Log("read what the failed guest wrote")
	w.Shell("kubectl infra create site-failed --from " + saved[1] + " --timeout=3m")
	require.Equal(t, "failed\n", w.Shell("kubectl infra exec site-failed -- cat /srv/db/value"))

	t.Log("resize a stopped guest")
	w.ssh("site", "echo stopped >/srv/db/value")
	w.Shell("kubectl infra stop site --timeout=3m && kubectl infra resize site --memory 2Gi --timeout=3m")
	require.Regexp(t, `site +Stopped`, w.Shell("kubectl infra list site"))
	w.Shell("kubectl infra start site --timeout=3m")
	require.Equal(t, "stopped\n", w.ssh("site", "cat /srv/db/value"))
}
