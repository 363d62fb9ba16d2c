//go:build e2e

package backups

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testport"
)

// keyLogin returns a command that runs its arguments in a guest. It uses the file "key" and no requester.
func (w *world) keyLogin(computeContract string) string {
	host, port, err := net.SplitHostPort(w.Get("cc/"+computeContract, ".status.endpoint"))
	require.NoError(w.t, err)
	return fmt.Sprintf("ssh -q -F none -i key -o BatchMode=yes -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null -p %s root@%s ", port, host)
}

func (w *world) awaitSuccess(command string) {
	w.t.Helper()
	w.Until(command, func() error {
		if out := w.Shell("(" + command + ") && echo succeeded || sleep 1"); !strings.Contains(out, "succeeded") {
			return fmt.Errorf("it printed %q", out)
		}
		return nil
	})
}

// The hook frees the port, which the local guests of both hosts share.
const logService = `#!/bin/sh -e
mkdir -p /srv/db /root/cgi-bin /etc/infra
printf '#!/bin/sh\necho $QUERY_STRING >>/srv/db/rows; echo; cat /srv/db/rows\n' >/root/cgi-bin/add
printf '#!/bin/sh\n[ $INFRA_BACKUP != final ] || busybox killall busybox || true\n' >/etc/infra/before-backup
chmod +x /root/cgi-bin/add /etc/infra/before-backup
busybox httpd -h /root -p `

func TestConnectionFollowsADrainAndOutlivesTheRequester(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	first := w.startHost(0)
	w.startStandalone(w.hostDIDs())
	address, err := testport.Free()
	require.NoError(t, err)
	_, port, _ := net.SplitHostPort(address)
	add := "curl -sSf http://db.internal:" + port + "/cgi-bin/add?"
	w.WriteFile("db.sh", logService+address+"\n")
	w.WriteFile("web.sh", "#!/bin/sh\n"+add+"first\n")
	w.Shell("ssh-keygen -q -t ed25519 -N '' -f key; kubectl infra create shop/db --data /srv/db --user-data db.sh --check " + port)
	second := w.startHost(1)
	require.Contains(t, w.Shell("! kubectl infra create shop/web --connect bd:1"), "spec.connections[0].to")
	w.Shell("kubectl infra create shop/web --timeout 2m --ssh-key key.pub --user-data web.sh --connect db:" + port + " --bidder " + second.Account.DID)
	inWeb := w.keyLogin("infra-shop-web")

	first.Run(t, "infra", "host", "drain", "--after=1h", "--reason=Repairs")
	w.Await("infra/shop", `.status.contracts[?(@.name=="db")].winner`, second.Account.DID)
	require.Equal(t, "first\nmoved\n", w.Shell(inWeb+add+"moved"))
	require.Equal(t, 1, strings.Count(w.Shell("kubectl infra resize shop/db --memory 2Gi --timeout 3m"), "Warning: "))
	w.Shell(inWeb + add + "resized")

	w.Shell("kubectl infra delete shop/web && kubectl infra undelete shop/web && kubectl infra status")
	inWeb = w.keyLogin(w.Get("infra/shop", `.status.requests[?(@.contract=="web")].computeContract`))
	w.awaitSuccess(inWeb + add + "undeleted")
	w.Crash()
	require.Equal(t, "first\nmoved\nresized\nundeleted\nalone\n", w.Shell(inWeb+add+"alone"))
}

func TestKeysAndSecretsReachARunningGuest(t *testing.T) {
	t.Parallel()
	w, _ := oneHost(t)
	w.Shell(`ssh-keygen -q -t ed25519 -N '' -f key; kubectl create secret generic app --from-literal=token=first
		kubectl infra create app --ssh-key key 2>&1 | grep "line 1 is not a public key"
		kubectl infra create app --secret app --ssh-key key.pub
		kubectl patch secret app -p '{"stringData": {"token": "second"}}'`)
	login := w.keyLogin("infra-app-guest")
	w.Shell(login + "true")
	w.edit("app", "contracts/0/sshAuthorizedKeys", "[]")
	w.awaitSuccess("! " + login + "true")
	w.awaitSuccess("kubectl infra status")
	public, err := os.ReadFile(filepath.Join(w.Dir, "key.pub"))
	require.NoError(t, err)
	w.edit("app", "contracts/0/sshAuthorizedKeys", fmt.Sprintf("[%q]", strings.TrimSpace(string(public))))
	w.awaitSuccess(login + "grep second /run/secrets/infra/token")

	w.Shell(`kubectl infra delete app; kubectl patch secret app -p '{"stringData": {"token": "third"}}'; kubectl infra undelete app`)
	w.awaitSuccess("kubectl infra status | grep 'kubectl infra agree app'")
	w.Shell("kubectl infra ssh app -- grep second /run/secrets/infra/token; kubectl infra agree app --yes")
	w.awaitSuccess("kubectl infra ssh app -- grep third /run/secrets/infra/token")
}
