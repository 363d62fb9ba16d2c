//go:build e2e

package standalone

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/installation"
)

// TestMiniflux applies examples/miniflux.yaml to two hosts behind NAT, which share a relay. While a visitor
// writes through the HTTPS name, the database's host drains. The owner then changes the database's password.
func TestMiniflux(t *testing.T) {
	w := newWorld(t)
	ca := w.startPebble(t)
	alice, visitor := w.newMachine(t), w.newMachine(t)
	w.startGateway(alice)
	w.startCaddy(t)
	require.NoError(t, os.WriteFile(filepath.Join(visitor.home, "root.crt"), ca.root, 0o600))
	defer func() {
		if t.Failed() {
			t.Log(alice.do("set +e; kubectl infra status; kubectl infra logs miniflux/db; kubectl infra logs miniflux/web; "+
				"kubectl infra ssh miniflux/web -- journalctl -n 30 -u miniflux", ""))
		}
	}()
	bob := w.newRelayedHost(alice, "bob", "20000-24999")
	alice.run("kubectl create secret generic miniflux --from-literal=database=first-password --from-literal=admin=admin-password")
	_, err := alice.do("kubectl apply --warnings-as-errors -f -", w.minifluxRecipe(t))
	require.NoError(t, err)
	const databaseHost = `'jsonpath={.status.contracts[?(@.name=="db")].winner}`
	alice.await("kubectl get infra miniflux -o "+databaseHost+"'", w.account("bob").DID)
	w.newRelayedHost(alice, "carol", "25000-29999")
	alice.run("kubectl wait infra/miniflux --for=condition=Ready --timeout=20m")

	const categories = "curl --silent --show-error --fail --max-time 60 --cacert root.crt --user admin:admin-password https://" + routedHost + "/v1/categories"
	visitor.await(categories, `"All"`)
	var acknowledged []string
	var outage time.Duration
	var writer sync.WaitGroup
	writing, stop := context.WithCancel(t.Context())
	defer stop()
	writer.Go(func() {
		for i, last := 0, time.Now(); t.Context().Err() == nil; i++ {
			title, final := fmt.Sprintf(`"title":"row %d"`, i), writing.Err() != nil
			if _, err := visitor.do(categories+" --data '{"+title+"}'", ""); err == nil {
				acknowledged, outage, last = append(acknowledged, title), max(outage, time.Since(last)), time.Now()
			}
			if final {
				return
			}
			time.Sleep(time.Second)
		}
	})
	visitor.await(categories, `"row 2"`)
	bob.run("kubectl infra host drain --after 1h --yes")
	alice.run("kubectl wait infra/miniflux --timeout=20m --for=" + databaseHost + "=" + w.account("carol").DID + "'")
	bob.await("kubectl get mdep", "No resources found")
	bob.powerOff()
	visitor.await(categories+` --data "{\"title\":\"moved $RANDOM\"}"`, "moved")
	stop()
	writer.Wait()
	t.Logf("the visitor saw an outage of %.1f s, and %d writes were acknowledged", outage.Seconds(), len(acknowledged))

	alice.run(`kubectl patch secret miniflux -p '{"stringData": {"database": "second-password"}}'`)
	alice.await(`kubectl infra ssh miniflux/web -- 'until grep -qs second-password /run/credentials/miniflux.service/* || [ $SECONDS -gt 60 ]; do sleep 2; done; `+
		`cat /run/credentials/miniflux.service/secret_database'`, "second-password")
	visitor.await(categories, `"All"`)
	stored := visitor.run(categories)
	for _, title := range acknowledged {
		require.Contains(t, stored, title)
	}
	alice.run("kubectl infra recovery-key export >recovery.key")
	alice.await("kubectl infra status", "Nothing needs attention")
}

// minifluxRecipe returns the recipe with two changes: Carol hosts the application, and the simulated internet
// serves its program.
func (w *world) minifluxRecipe(t *testing.T) string {
	return strings.NewReplacer(
		"https://github.com", w.serveFile(t, "miniflux.app"),
		"- name: web\n", fmt.Sprintf("- name: web\n    bidderDids: [%q]\n", w.account("carol").DID),
	).Replace(w.page(t, "../examples/miniflux.yaml"))
}

// newRelayedHost returns a machine that offers Debian containers to Alice, through the relay of her gateway.
func (w *world) newRelayedHost(alice *machine, name, ports string) *machine {
	t := alice.T
	m := w.newMachine(t)
	image, err := installation.PinImage(filepath.Join(w.root, "bin", "machine", "services-installed.qcow2"))
	require.NoError(t, err)
	_, err = m.do("infra-apiserver standalone setup "+name+".test --request", w.account(name).Password)
	require.NoError(t, err)
	_, err = m.do("umask 077; cat >/var/lib/infra-apiserver/relay.key", alice.run("cat /var/lib/infra-apiserver/relay.key"))
	require.NoError(t, err)
	_, err = m.do("cat >>/etc/infra-apiserver/standalone.yaml; systemctl start infra-apiserver", fmt.Sprintf(`offer:
  requesters: [%q]
  provider: container
  guestsPerRequester: 2
  images: [{name: debian, source: %q}]
  ports: %s
  sharedPorts: 20000-29999
  relay:
    server: tunnel@relay.example.com
    hostKey: %s`, w.account("alice").DID, image.Source, ports, sh(t, "cut -d' ' -f1,2 /etc/ssh/ssh_host_ed25519_key.pub")))
	require.NoError(t, err)
	return m
}
